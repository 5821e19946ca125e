// Converts between the arguments and results of Admin and the HTTP API.

import { checkNames, wrong } from "./options.js";
import type { Key } from "./request.js";

/** Objects under these names have units or the policy language, whose names must stay. */
const VERBATIM = ["usage", "total", "limits"];

/** Returns an ID or filter as text. An empty one could select everything. */
export function required(name: string, value: unknown): string {
  if (value === "" || Number.isNaN(value) || !["string", "number", "bigint"].includes(typeof value)) {
    throw wrong(name, value, "a number or a string that is not empty");
  }
  return String(value);
}

export function partsOf(key: Key): string[] {
  return [key].flat().map((part) => required("key", part));
}

export function pathOf(route: string, ...segments: unknown[]): string {
  const texts = segments.map((segment) => required(`an argument for ${route}`, segment));
  if (texts.includes(".") || texts.includes("..")) {
    throw new TypeError('drossel: "." and ".." cannot be part of a URL; use another ID');
  }
  return [route, ...texts.map(encodeURIComponent)].join("/");
}

/** A filter that is present must have a value, or a missing customer ID would list all customers. */
export function queryOf(filters: object, known: readonly string[]): URLSearchParams {
  checkNames(filters, known);
  return new URLSearchParams(Object.entries(filters).map(([name, value]): [string, string] => [name, required(name, value)]));
}

/** Returns `fields` with the API's names. */
export function toApi(fields: object, known: readonly string[]): object {
  checkNames(fields, known);
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => {
    if (value === null || Number.isNaN(value?.valueOf?.())) { // JSON would have null, which changes nothing
      throw wrong(name, value, 'a valid value, or "" or 0 to clear it');
    }
    return [name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), value];
  }));
}

/** Returns a response with its field names in camel case. */
export function fromApi(value: unknown, parent = ""): unknown {
  if (Array.isArray(value)) {
    return value.map((item) => fromApi(item));
  }
  if (typeof value !== "object" || value === null || VERBATIM.includes(parent)) {
    return value;
  }
  return Object.fromEntries(Object.entries(value).map(([name, field]) =>
    [name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()), fromApi(field, name)]));
}
