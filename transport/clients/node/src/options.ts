/** Throws if `options` is not an object or has an unknown name. A typo would otherwise change a limit silently. */
export function checkNames(options: object, known: readonly string[]): void {
  if (typeof options !== "object" || options === null) {
    throw new TypeError(`drossel: want an object with some of the options ${known.join(", ")}`);
  }
  for (const name of Object.keys(options)) {
    if (!known.includes(name)) {
      throw new TypeError(`drossel: there is no option ${name}, want some of ${known.join(", ")}`);
    }
  }
}
