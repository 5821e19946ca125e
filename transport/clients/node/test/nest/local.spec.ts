import { Controller, Get, UseGuards } from "@nestjs/common";
import { Test } from "@nestjs/testing";
import { Drossel } from "drossel";
import { limit } from "drossel/nestjs";
import request from "supertest";

@Controller()
class Routes {
  @Get()
  @UseGuards(limit({ rate: "2/d" }))
  hello() {}
}

it("answers the third request with 429, without a daemon", async () => {
  const providers = [{ provide: Drossel, useValue: new Drossel({ local: true }) }];
  const module = await Test.createTestingModule({ controllers: [Routes], providers }).compile();
  const app = await module.createNestApplication().init();
  for (const status of [200, 200, 429]) {
    await request(app.getHttpServer()).get("/").expect(status);
  }
  await app.close();
});
