// Names the handlers of NestJS, so that each has its own counts and all instances of an application agree.

import type { Type } from "@nestjs/common";
import { ModulesContainer } from "@nestjs/core";

import type { Drossel } from "./client.js";
import { warnOnce } from "./warnings.js";

/** Nest loads reflect-metadata, which adds this method. */
const metadata = Reflect as unknown as { getMetadata(key: "path", target: object): string | string[] | undefined };

/** The names that `mixin()` makes up in each process: 21 hex digits, or a UUID in older versions. */
const RANDOM_NAME = /^(?:[0-9a-f]{21}|[0-9a-f]{8}-[0-9a-f-]{27})$/;

/** For each controller, those of its name that precede it in the application's modules. */
const predecessors = new WeakMap<Type, Type[]>();

/** The modules of the applications whose controllers are not yet in `predecessors`. */
const unread = new Set<WeakRef<ModulesContainer>>();
const seen = new WeakSet<ModulesContainer>();

// Nest injects its modules only into guards that it instantiates. To serve all guards, record each container on first use.
const modulesPrototype = ModulesContainer.prototype;
const addModule = Reflect.get(modulesPrototype, "set");
modulesPrototype.set = function (this: ModulesContainer, token, module) {
  if (!seen.has(this)) {
    seen.add(this);
    unread.add(new WeakRef(this));
  }
  return addModule.call(this, token, module);
};

/** For each client, the controller that has first used a default name. */
const firstUsers = new WeakMap<Drossel, Map<string, Type>>();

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

/** Returns undefined if the controller's application was created before this module was loaded. */
function predecessorsOf(controller: Type): Type[] | undefined {
  for (const reference of unread) {
    if (predecessors.has(controller)) {
      break;
    }
    const modules = reference.deref();
    if (modules) {
      orderControllers(modules);
    }
    if (!modules || predecessors.has(controller)) { // another application may be incomplete
      unread.delete(reference);
    }
  }
  return predecessors.get(controller);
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
export function scopeOf(controller: Type, handler: { name: string }): string {
  const method = methodName(controller, handler);
  const scope = `${controllerName(controller)}.${method}`;
  const earlier = predecessorsOf(controller)?.filter((other) => method in other.prototype).length;
  return earlier ? `${scope}:${earlier + 1}` : scope;
}

/** Warns if two controllers use one name. They do only if their modules are unknown. */
export function warnIfShared(drossel: Drossel, name: string, controller: Type): void {
  if (predecessors.has(controller)) {
    return;
  }
  const byName = firstUsers.get(drossel) ?? new Map<string, Type>();
  const first = byName.get(name) ?? controller;
  firstUsers.set(drossel, byName.set(name, first));
  if (first !== controller) {
    warnOnce(drossel, `two controllers of one name share the counts of ${name}: import drossel/nestjs before you create the application`);
  }
}
