// The exports of the server in the package `dcache`. They load the server when a program first uses one of them, so
// that a program that uses only the client or the cache does not load it. `scripts/build/bundle.mjs` copies this file to
// lib/, also as CommonJS.
import { createRequire } from 'node:module';

let loaded;

function load() {
  loaded ??= createRequire(import.meta.url)('./server.js');
  return loaded;
}

/**
 * The target of a proxy for a class must be a function that `new` accepts. A normal function has a writable
 * `prototype`, unlike a class.
 */
function unused() {}

/** Returns a proxy that behaves as the class or function of that name, also for `extends` and `instanceof`. */
function onDemand(name) {
  const real = () => load()[name];
  const proxy = new Proxy(unused, {
    apply: (_, self, args) => Reflect.apply(real(), self, args),
    construct: (_, args, target) => Reflect.construct(real(), args, target === proxy ? real() : target),
    get: (_, key) => Reflect.get(real(), key),
    has: (_, key) => Reflect.has(real(), key),
    getPrototypeOf: () => Reflect.getPrototypeOf(real()),
  });
  return proxy;
}

export const CacheStateMachine = /* @__PURE__ */ onDemand('CacheStateMachine');
export const Server = /* @__PURE__ */ onDemand('Server');
export const main = /* @__PURE__ */ onDemand('main');
