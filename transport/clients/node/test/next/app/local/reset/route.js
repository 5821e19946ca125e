import { drossel } from "../../../local.js";

export async function GET() {
  await drossel.reset("visits", { key: "ann" });
  return new Response("ok");
}

export const dynamic = "force-dynamic";
