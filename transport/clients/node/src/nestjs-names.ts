// Default names of the rates in NestJS guards. Controllers may have equal names, as in two versions of an API.

import type { Type } from "@nestjs/common";
import type { ModulesContainer } from "@nestjs/core";

import type { Drossel } from "./client.js";
import type { LimitOptions } from "./limit-options.js";
import { rateName } from "./rate-names.js";
import { warnOnce } from "./warnings.js";

/** The key of the metadata in which `@UseGuards` lists its arguments. */
const GUARDS = "__guards__";

/** Nest loads reflect-metadata, which adds this method. */
const metadata = Reflect as unknown as { getMetadata(key: string, target: object): object[] | undefined };

/** For each guard with an unnamed rate, that rate. */
const rates = new WeakMap<object, string>();

/** For each controller, those of its name that precede it in the application's modules. */
const predecessors = new WeakMap<Type, Type[]>();

/** The applications whose controllers are in `predecessors`. */
const known = new WeakSet<ModulesContainer>();

/** For each client, the controller that has first used a default name. */
const firstUsers = new WeakMap<Drossel, Map<string, Type>>();

export function noteRate<R>(guard: object, { rate, policy }: LimitOptions<R>): void {
  if (rate && !policy) {
    rates.set(guard, rateName(typeof rate === "string" ? rate : "dynamic", ""));
  }
}

/** Orders the controllers as the modules list them, which all instances agree on, unlike the order of requests. */
export function noteControllers(modules: ModulesContainer | undefined): void {
  if (!modules || known.has(modules)) {
    return;
  }
  known.add(modules);
  const byName = new Map<string, Type[]>();
  for (const module of modules.values()) {
    for (const { metatype } of module.controllers.values()) {
      const controller = metatype as Type;
      const namesakes = byName.get(controller.name) ?? [];
      if (!namesakes.includes(controller)) {
        predecessors.set(controller, namesakes);
        byName.set(controller.name, [...namesakes, controller]);
      }
    }
  }
}

/** Returns the guards that are listed at a controller or its handler, or undefined if it has no such handler. */
function guardsOf(controller: Type, handlerName: string): object[] | undefined {
  const handler: unknown = (controller.prototype as Record<string, unknown>)[handlerName];
  if (typeof handler !== "function") {
    return undefined;
  }
  return [controller, handler].flatMap((target) => metadata.getMetadata(GUARDS, target) ?? []);
}

/** Returns the scope of a guard's rate at a handler. It ends in a number if an earlier handler would have the same counts. */
export function scopeOf(drossel: Drossel, guard: object, controller: Type, handlerName: string): string {
  const scope = `${controller.name}.${handlerName}`;
  const rate = rates.get(guard);
  if (rate === undefined) {
    return scope;
  }
  const earlier = predecessors.get(controller);
  if (!earlier) {
    warnIfShared(drossel, `${rate}:${scope}`, controller);
    return scope;
  }
  const rivals = earlier.filter((other) => {
    const isGlobal = !guardsOf(controller, handlerName)?.includes(guard);
    const guards = guardsOf(other, handlerName);
    return guards && (isGlobal || guards.some((listed) => rates.get(listed) === rate));
  });
  return rivals.length === 0 ? scope : `${scope}:${rivals.length + 1}`;
}

/** Warns if two controllers have one name, in an application that has not shown its modules to any guard. */
function warnIfShared(drossel: Drossel, name: string, controller: Type): void {
  const byName = firstUsers.get(drossel) ?? new Map<string, Type>();
  const first = byName.get(name) ?? controller;
  firstUsers.set(drossel, byName.set(name, first));
  if (first !== controller) {
    warnOnce(drossel, `two controllers of one name share the counts of ${name}: provide the guard as APP_GUARD, with useClass`);
  }
}
