/**
 * A map of bounded size. It keeps two generations, and drops the older one when the younger is full.
 * So an entry lasts until others of at least half the size have been set after it.
 */
export class Recent<V> {
  readonly #maxSize: number;
  #young = new Map<string, { value: V; size: number }>();
  #old = new Map<string, { value: V; size: number }>();
  #youngSize = 0;

  constructor(maxSize: number) {
    this.#maxSize = maxSize;
  }

  get(key: string): V | undefined {
    return (this.#young.get(key) ?? this.#old.get(key))?.value;
  }

  /** `size` estimates the bytes of the key and value. */
  set(key: string, value: V, size: number): void {
    this.#youngSize += size - (this.#young.get(key)?.size ?? 0);
    if (this.#youngSize > this.#maxSize / 2) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngSize = size;
    }
    this.#old.delete(key);
    this.#young.set(key, { value, size });
  }

  delete(key: string): void {
    this.#youngSize -= this.#young.get(key)?.size ?? 0;
    this.#young.delete(key);
    this.#old.delete(key);
  }

  deleteIf(matches: (value: V) => boolean): void {
    for (const generation of [this.#young, this.#old]) {
      generation.forEach(({ value }, key) => matches(value) && this.delete(key));
    }
  }
}
