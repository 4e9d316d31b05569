/**
 * A deeply read-only type that matches the values returned with `copy: 'freeze'`. Use `createCache<Frozen<User>>()` to
 * catch modifications of properties and arrays at compile time.
 */
export type Frozen<T> = unknown extends T
  ? T
  : T extends Copied
    ? T
    : T extends Map<infer K, infer V>
      ? Map<Frozen<K>, Frozen<V>>
      : T extends Set<infer V>
        ? Set<Frozen<V>>
        : { readonly [K in keyof T]: Frozen<T[K]> };

/** Primitives, Temporal values, and objects that are copied for each reader. */
type Copied =
  | (string | number | boolean | bigint | symbol | null | undefined)
  | (Date | RegExp | ArrayBuffer | ArrayBufferView)
  | { readonly [Symbol.toStringTag]: `Temporal.${string}` };
