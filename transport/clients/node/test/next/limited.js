import { Drossel } from "drossel";
import { limit } from "drossel/fetch";

const drossel = new Drossel({ urls: process.env.LIMITER_URL, timeoutMs: 30_000, failClosed: true });

export const limited = limit(drossel, { policy: "api", key: (request) => request.headers.get("x-user") });
