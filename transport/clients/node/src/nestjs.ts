import type { IncomingHttpHeaders, ServerResponse } from "node:http";

import { type CanActivate, type ExecutionContext, HttpException, Inject, mixin, Optional, type Type } from "@nestjs/common";
import { ModulesContainer } from "@nestjs/core";

import { Drossel } from "./client.js";
import { isClosed } from "./connection.js";
import { guard } from "./guard.js";
import type { LimitOptions } from "./limit-options.js";
import { noteControllers, noteRate, scopeOf } from "./nestjs-names.js";
import { patternOf } from "./route-pattern.js";
import { callerLine } from "./route-rate.js";
import { onEnd } from "./server-response.js";

/** What the requests of Express and Fastify have in common. */
export interface NestRequest {
  method: string;
  hostname: string;
  originalUrl: string;
  ip?: string | undefined;
  headers: IncomingHttpHeaders;
}

interface FastifyReply {
  raw: ServerResponse;
  send: unknown;
  hijack: unknown;
}

/**
 * Returns a guard for `@UseGuards` or `APP_GUARD`, which injects the provider `Drossel`. List it after
 * the guard that authenticates. A denial is thrown as an HttpException, so exception filters apply.
 */
export function limit<R extends object = NestRequest>(options?: LimitOptions<R>): Type<CanActivate>;
/** Returns a guard with the given client, for `@UseGuards` or `app.useGlobalGuards`. */
export function limit<R extends object = NestRequest>(drossel: Drossel, options?: LimitOptions<R>): CanActivate;
export function limit<R extends object>(
  first: Drossel | LimitOptions<R> = {},
  second: LimitOptions<R> = {},
): CanActivate | Type<CanActivate> {
  const line = callerLine(1);
  return "check" in first ? guardWithClient(first, second, line) : guardWithProvider(first, line);
}

function guardWithProvider<R extends object>(options: LimitOptions<R>, line: string): Type<CanActivate> {
  class InjectedLimitGuard extends LimitGuard<R> {
    constructor(drossel: Drossel, modules?: ModulesContainer) {
      super(drossel, options, line, InjectedLimitGuard);
      noteControllers(modules);
    }
  }
  Inject(Drossel)(InjectedLimitGuard, undefined, 0);
  injectModules(InjectedLimitGuard, 1);
  noteRate(InjectedLimitGuard, options);
  return mixin<CanActivate>(InjectedLimitGuard);
}

/** The result is a class with a static guard, because Nest shows its modules only to what it instantiates. */
function guardWithClient<R extends object>(drossel: Drossel, options: LimitOptions<R>, line: string): CanActivate {
  class ClientLimitGuard implements CanActivate {
    static readonly #guard = new LimitGuard(drossel, options, line, this);

    static canActivate(context: ExecutionContext): Promise<boolean> {
      return ClientLimitGuard.#guard.canActivate(context);
    }

    constructor(modules?: ModulesContainer) {
      noteControllers(modules);
    }

    canActivate(context: ExecutionContext): Promise<boolean> {
      return ClientLimitGuard.canActivate(context);
    }
  }
  injectModules(ClientLimitGuard, 0);
  noteRate(ClientLimitGuard, options);
  mixin(ClientLimitGuard);
  return ClientLimitGuard;
}

/** The parameter is optional, because an application may have two copies of Nest's packages. */
function injectModules(target: Type, parameter: number): void {
  Inject(ModulesContainer)(target, undefined, parameter);
  Optional()(target, undefined, parameter);
}

/** Returns the HTTP request of a GraphQL handler, which Nest puts in its context, or another handler's first argument. */
function underlyingRequest(context: ExecutionContext): unknown {
  const isGraphQL = context.getType<string>() === "graphql";
  return (isGraphQL ? context.getArgByIndex<{ req?: object } | undefined>(2)?.req : context.getArgByIndex(0)) ?? {};
}

class LimitGuard<R extends object> implements CanActivate {
  readonly #drossel: Drossel;
  readonly #listed: object;
  readonly #decide: ReturnType<typeof guard<R>>;
  readonly #skip: LimitOptions<R>["skip"];

  /** `listed` is what `limit` has returned. */
  constructor(drossel: Drossel, options: LimitOptions<R>, line: string, listed: object) {
    if ("onDeny" in options) {
      throw new TypeError("drossel: a NestJS guard has no option onDeny; use an exception filter");
    }
    this.#drossel = drossel;
    this.#listed = listed;
    this.#decide = guard(drossel, options, line);
    this.#skip = options.skip;
  }

  async canActivate(context: ExecutionContext): Promise<boolean> {
    if (context.getType() !== "http") {
      if (await this.#skip?.(underlyingRequest(context) as R)) {
        return true;
      }
      throw new TypeError(`drossel: the guard limits HTTP routes; call check in a ${context.getType()} handler, and set skip`);
    }
    const request = context.switchToHttp().getRequest<R & NestRequest>();
    const reply = context.switchToHttp().getResponse<ServerResponse | FastifyReply>();
    const response = "raw" in reply ? reply.raw : reply;
    const scope = scopeOf(this.#drossel, this.#listed, context.getClass(), context.getHandler().name);
    const { status, headers, body = "", stale, ender } = await this.#decide(request, {
      method: request.method,
      host: request.hostname,
      path: request.originalUrl,
      pattern: () => patternOf(request),
      ip: request.ip,
      scope,
      header: (name) => request.headers[name],
      isAbandoned: () => isClosed(response),
    });
    if (ender) {
      onEnd(response, ender, "raw" in reply ? reply : undefined);
    }
    const { "Content-Type": type, ...others } = headers; // the exception filter chooses the type
    if (!response.headersSent) {
      stale?.forEach((name) => response.removeHeader(name));
      Object.entries(others).forEach(([name, value]) => response.setHeader(name, value));
    }
    if (status !== undefined) {
      throw new HttpException(type?.endsWith("json") ? JSON.parse(body) : body.trim(), status);
    }
    return true;
  }
}
