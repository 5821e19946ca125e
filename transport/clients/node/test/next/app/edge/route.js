import { limited } from "../../limited.js";

export const GET = (request) => limited(request, () => new Response("ok"));

export const runtime = "edge";
