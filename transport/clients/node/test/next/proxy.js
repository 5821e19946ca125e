import { NextResponse } from "next/server";

import { limited } from "./limited.js";

export const proxy = (request) => limited(request, () => NextResponse.next());

export const config = { matcher: "/behind" };
