// Names the handlers of NestJS, so that each has its own counts and all instances of an application agree.

import { Inject, Optional, type Type } from "@nestjs/common";
import { ModulesContainer } from "@nestjs/core";

import type { Drossel } from "./client.js";
import { rateName } from "./rate-names.js";
import { warnOnce } from "./warnings.js";

/** Nest loads reflect-metadata, which adds this method. */
const metadata = Reflect as unknown as { getMetadata(key: "path", target: object): string | string[] | undefined };

/** The names that `mixin()` makes up in each process: 21 hex digits, or a UUID in older versions. */
const RANDOM_NAME = /^(?:[0-9a-f]{21}|[0-9a-f]{8}-[0-9a-f-]{27})$/;

/** For each controller, those of its name that precede it in the application's modules. */
const predecessors = new WeakMap<Type, Type[]>();

/** The applications whose controllers are in `predecessors`. */
const ordered = new WeakSet<ModulesContainer>();

/** For each client and default name, the controllers of unknown modules that have used it. */
const users = new WeakMap<Drossel, Map<string, Type[]>>();

/** Reads the application's controllers when Nest instantiates a subclass, whatever its constructor takes. */
export class ControllerReader {
  set drosselModules(modules: ModulesContainer) {
    if (modules instanceof ModulesContainer && !ordered.has(modules)) { // a test may inject a mock
      ordered.add(modules);
      orderControllers(modules);
    }
  }
}
Inject(ModulesContainer)(ControllerReader.prototype, "drosselModules");
Optional()(ControllerReader.prototype, "drosselModules"); // the application may use another copy of Nest

/** Orders the controllers as the modules list them. The order of requests would differ between instances. */
function orderControllers(modules: ModulesContainer): void {
  const byName = new Map<string, Type[]>();
  for (const module of modules.values()) {
    for (const { metatype } of module.controllers.values()) {
      const controller = metatype as Type;
      const name = controllerName(controller);
      const namesakes = byName.get(name) ?? [];
      if (!namesakes.includes(controller)) {
        predecessors.set(controller, predecessors.get(controller) ?? namesakes); // the first application with it decides
        byName.set(name, [...namesakes, controller]);
      }
    }
  }
}

function controllerName(controller: Type): string {
  const { name } = controller;
  return RANDOM_NAME.test(name) ? String(metadata.getMetadata("path", controller)) : name;
}

/** Returns the name of the method. A decorator may have replaced its function by one with another name, or none. */
function methodName(controller: Type, handler: { name: string }): string {
  const isHandler = (owner: object, name: string): boolean => Object.getOwnPropertyDescriptor(owner, name)?.value === handler;
  for (let owner = controller.prototype as object | null; owner; owner = Object.getPrototypeOf(owner) as object | null) {
    const name = isHandler(owner, handler.name) ? handler.name : Object.getOwnPropertyNames(owner).find(isHandler.bind(null, owner));
    if (name !== undefined) {
      return name;
    }
  }
  return handler.name;
}

/** Returns the scope of a rate at a handler. It ends in a number if an earlier handler has the same name. */
export function scopeOf(drossel: Drossel, rate: string, controller: Type, handler: { name: string }): string {
  const method = methodName(controller, handler);
  const scope = `${controllerName(controller)}.${method}`;
  const earlier = predecessors.get(controller)?.filter((other) => method in other.prototype).length ??
    earlierUsers(drossel, rateName(rate, scope), controller);
  return earlier ? `${scope}:${earlier + 1}` : scope;
}

/** Returns how many controllers have used a name before this one. It serves if Nest has instantiated no guard. */
function earlierUsers(drossel: Drossel, name: string, controller: Type): number {
  const byName = users.get(drossel) ?? new Map<string, Type[]>();
  const controllers = byName.get(name) ?? [];
  users.set(drossel, byName.set(name, controllers));
  if (!controllers.includes(controller)) {
    controllers.push(controller);
  }
  if (controllers.length > 1) {
    warnOnce(drossel, `several controllers have the limit ${name}, and other instances may number them differently: ` +
      "rename one, or register the guard as {provide: APP_GUARD, useClass: limit(options)}");
  }
  return controllers.indexOf(controller);
}
