/**
 * Makes `instanceof` recognize the instances of every copy of a class. An application that both imports and requires
 * this package has two copies. Subclasses keep the normal behavior. Call this in a static block.
 */
export function shareAcrossCopies(type: abstract new (...args: never[]) => object, name: string): void {
  const brand = Symbol.for(`dcache.${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === 'object' && value !== null && brand in value;
    },
  });
}
