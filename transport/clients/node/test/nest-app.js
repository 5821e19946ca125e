// The app of the shared cases in NestJS. It is not in apps.js, whose tests also run where Nest is not installed.

import { Catch, Controller, Get, HttpException, Module, Req, Res, UseGuards } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { limit } from "drossel/nestjs";

import { respond } from "./apps.js";

/** Writes a guard's exception as the other middlewares write their response. */
class RefusalFilter {
  catch(exception, host) {
    const body = exception.getResponse();
    const isText = typeof body === "string";
    host.switchToHttp().getResponse()
      .writeHead(exception.getStatus(), { "Content-Type": isText ? "text/plain; charset=utf-8" : "application/problem+json" })
      .end(isText ? `${body}\n` : JSON.stringify(body));
  }
}
Catch(HttpException)(RefusalFilter);

/** Is like the functions in `apps`. It calls the decorators, because Node.js does not support their syntax. */
export async function nestApp(drossel, options) {
  class AppController {
    index(request, response) {
      return respond(request, response);
    }
  }
  const { prototype } = AppController;
  const guards = options((request, name) => request.get(name)).map((o) => limit(drossel, o));
  const decorators = [Get(["a", "{*path}"]), UseGuards(...guards)];
  Reflect.decorate(decorators, prototype, "index", Object.getOwnPropertyDescriptor(prototype, "index"));
  Req()(prototype, "index", 0);
  Res()(prototype, "index", 1);
  Controller()(AppController);

  class AppModule {}
  Module({ controllers: [AppController] })(AppModule);
  const app = await NestFactory.create(AppModule, { logger: false });
  return app.useGlobalFilters(new RefusalFilter()).listen(0, "127.0.0.1");
}
