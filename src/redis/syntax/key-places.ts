import { databaseOf, keyIn } from '#protocol/commands';
import type { Arguments, CommandSpec } from './command-spec.ts';

/**
 * Calls `visit` for the position of each key among the arguments. Returns false if there are none, or if they are
 * unknown.
 */
export function forEachKey({ keys, keysAt }: CommandSpec, args: Arguments, visit: (at: number) => void): boolean {
  const positions = keysAt?.(args);
  if (positions) {
    for (const at of positions) visit(at);
    return true;
  }
  if (keysAt || !keys) return false;
  const [first, last, step] = keys;
  const end = Math.min(last < 0 ? args.length + last : last, args.length - 1);
  for (let at = first; at <= end; at += step) visit(at);
  return true;
}

/** The keys among the arguments. Undefined if there are none, or if they are unknown. */
export function keysIn(command: CommandSpec, args: Arguments): Arguments | undefined {
  const keys: Uint8Array[] = [];
  return forEachKey(command, args, (at) => keys.push(args[at]!)) ? keys : undefined;
}

/** Returns the first key without building the full key list. */
export function firstKey({ keys, keysAt }: CommandSpec, args: Arguments): Uint8Array | undefined {
  const at = keys ? keys[0] : keysAt?.(args)?.[0];
  return at === undefined ? undefined : args[at];
}

/** Returns the arguments with each key replaced by the result of `mapKey`. */
export function withKeys(command: CommandSpec, args: Arguments, mapKey: (key: Uint8Array) => Uint8Array): Arguments {
  const newArgs = [...args];
  return forEachKey(command, args, (at) => (newArgs[at] = mapKey(args[at]!))) ? newArgs : args;
}

function hasDatabase(key: Uint8Array): boolean {
  return databaseOf(key) !== 0;
}

/**
 * Adds the database prefix to each key. All commands expect arguments in this form. Throws a `DcacheError` if a key
 * starts with a prefix that is reserved for databases.
 */
export function withStoredKeys(command: CommandSpec, args: Arguments, database: number): Arguments {
  // Keys in database 0 get no prefix, so they only need checking if an argument starts with a database prefix. That is
  // rare, and testing all arguments is cheaper than locating the keys.
  if (database === 0 && !args.some(hasDatabase)) return args;
  return withKeys(command, args, (key) => keyIn(database, key));
}
