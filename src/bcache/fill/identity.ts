import { createHash } from 'node:crypto';
import { ArgumentError } from '#base';
import {
  findExtraProperty,
  findHiddenClassState,
  findHiddenProperty,
  findOmittedField,
  isNative,
} from './hidden-state.ts';

/** A function whose results are cached by its arguments. */
export type LoadFunction = (...args: never[]) => unknown;

/** If the serialized argument list is longer than this, the key contains its hash instead. */
const maxTextLength = 1_000;
const maxDepth = 100;
const sourceHashLength = 10;

/**
 * Registers a function, and returns an identity that is the same on all nodes, based on its name and source. Functions
 * with the same source can still capture different variables, so this throws if `functionsByIdentity` already has a
 * different function with that identity.
 */
export function registerFunction(load: LoadFunction, functionsByIdentity: Map<string, LoadFunction>): string {
  if (load.name === '') throw new ArgumentError('wrap requires the name option for an anonymous function');
  // All bound functions have the same source, so `users.find` and `orders.find` would look the same.
  if (load.name.startsWith('bound '))
    throw new ArgumentError(`wrap requires the name option for a bound function, such as name: 'users.find'`);
  const identity = `${load.name}#${digest(Function.prototype.toString.call(load)).slice(0, sourceHashLength)}`;
  const previousEntry = functionsByIdentity.get(identity);
  if (previousEntry !== undefined && previousEntry !== load)
    throw new ArgumentError(
      `wrap requires the name option for '${load.name}': a function with the same name and source is already wrapped, and the two would share cached values`,
    );
  functionsByIdentity.set(identity, load);
  return identity;
}

/**
 * Serializes arguments to a unique, JSON-like string. Trailing undefined arguments and the order of properties are
 * ignored. Throws an `ArgumentError` if an argument cannot be serialized uniquely.
 */
export function serializeArguments(name: string, args: readonly unknown[], classes: Classes = new Map()): string {
  const significantArgs = args.slice(0, args.findLastIndex((arg) => arg !== undefined) + 1);
  const text = significantArgs.map((arg, index) => serialize(arg, { name, index, classes, ancestors: [] })).join();
  return text.length > maxTextLength ? `[#${digest(text)}]` : `[${text}]`;
}

/**
 * Maps the class names used in a function's keys to their prototypes, to detect different classes with the same name.
 */
export type Classes = Map<string, object | 'native'>;

interface ArgumentContext {
  readonly classes: Classes;
  /** The function's name and the argument's position, for error messages. */
  readonly name: string;
  readonly index: number;
  /** The objects that enclose the current value. */
  readonly ancestors: readonly object[];
}

function serialize(value: unknown, context: ArgumentContext): string {
  switch (typeof value) {
    case 'string':
      return JSON.stringify(value);
    case 'number':
      return Object.is(value, -0) ? '-0' : String(value);
    case 'bigint':
      return `${value}n`;
    case 'boolean':
    case 'undefined':
      return String(value);
    case 'object':
      return value === null ? 'null' : serializeObject(value, context);
    default:
      throw unsupportedArgumentError(context, `a ${typeof value}`);
  }
}

function serializeObject(value: object, context: ArgumentContext): string {
  const { ancestors } = context;
  if (ancestors.includes(value)) throw unsupportedArgumentError(context, 'a circular reference');
  if (ancestors.length > maxDepth)
    throw unsupportedArgumentError(context, `an object nested more than ${maxDepth} levels deep`);
  const inner: ArgumentContext = { ...context, ancestors: [...ancestors, value] };
  const serializeList = (values: Iterable<unknown>): string =>
    Array.from(values, (item) => serialize(item, inner)).join();
  const rejectIf = (problem: string | undefined): void => {
    if (problem !== undefined) throw unsupportedArgumentError(context, problem);
  };
  const prototype = Object.getPrototypeOf(value) as object | null;
  const serializeFields = (): string => {
    rejectIf(findHiddenProperty(value));
    return Object.keys(value)
      .sort()
      .map((key) => `${JSON.stringify(key)}:${serialize((value as Record<string, unknown>)[key], inner)}`)
      .join();
  };
  if (Array.isArray(value)) {
    // Reject subclasses, because a serialized array does not include its class name.
    if (prototype !== Array.prototype && !isNative(prototype?.constructor))
      rejectIf('an instance of a subclass of Array');
    rejectIf(findExtraProperty(value));
    return `[${serializeList(value)}]`;
  }
  if (prototype === Object.prototype || prototype === null) return `{${serializeFields()}}`;
  const type = (value.constructor as { name?: string } | undefined)?.name ?? 'object';
  rejectIf(registerClass(type, prototype, context.classes));
  const content = contentOf(value, serializeList);
  if (content !== undefined) {
    rejectIf(findExtraProperty(value) ?? findHiddenClassState(prototype));
    return `${type}(${content})`;
  }
  const { toJSON } = value as { toJSON?: unknown };
  if (typeof toJSON === 'function') {
    const json: unknown = toJSON.call(value);
    const text = serialize(json, inner);
    rejectIf(findOmittedField(value, json, text));
    return `${type}(${text})`;
  }
  // An instance without own properties keeps its data where serialization cannot see it.
  if (Object.keys(value).length === 0) rejectIf(`a ${type} without fields`);
  rejectIf(findHiddenClassState(prototype));
  return `${type}{${serializeFields()}}`;
}

/** Serializes the content of a built-in container. Returns undefined for other objects. */
function contentOf(value: object, serializeList: (values: Iterable<unknown>) => string): string | undefined {
  if (value instanceof Map) return Array.from(value, (pair) => serializeList(pair)).join(';');
  if (value instanceof Set) return serializeList(value);
  if (value instanceof Date) return `${value.getTime()}`;
  if (value instanceof RegExp) return `${value}`;
  if (ArrayBuffer.isView(value))
    return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64');
  return value instanceof ArrayBuffer ? Buffer.from(value).toString('base64') : undefined;
}

/**
 * Remembers a class by name, and describes the conflict if another class has that name. Built-in classes from different
 * realms count as the same class.
 */
function registerClass(type: string, prototype: object, classes: Classes): string | undefined {
  const previousEntry = classes.get(type);
  if (previousEntry === prototype) return undefined;
  const identity = isNative(prototype.constructor) ? 'native' : prototype;
  if (previousEntry === undefined) classes.set(type, identity);
  return previousEntry === undefined || previousEntry === identity
    ? undefined
    : `an instance of a class whose name '${type}' is already used by a different class`;
}

function unsupportedArgumentError({ name, index }: ArgumentContext, problem: string): ArgumentError {
  return new ArgumentError(
    `wrap requires the name and key options for '${name}': argument ${index + 1} is or contains ${problem}, which cannot be part of a unique key`,
  );
}

function digest(text: string): string {
  return createHash('sha256').update(text).digest('base64url');
}
