import type { LuaWriter } from './writer.ts';

/**
 * The host functions available to a script. `call` and `callFunction` write one value to `result`, or throw to abort
 * the script.
 */
export interface LuaHost {
  /** Runs a command. Returns whether the result is an error, which `redis.call` then raises. */
  call(args: readonly Uint8Array[], result: LuaWriter): boolean;
  /** Runs a host function other than a command, such as `sha1` or `log`. */
  callFunction(name: string, args: readonly Uint8Array[], result: LuaWriter): void;
  /** Returns how much stored data the script has accessed. Its memory limit grows by this amount, up to a maximum. */
  dataBytes?(): number;
  readonly debugger?: LuaDebugger;
}

export interface LuaDebugger {
  /**
   * The debugger's Lua code. It receives two arguments: a function that calls the host, and the table of loaded
   * libraries. It must return the function that inspects the script.
   */
  readonly source: Uint8Array;
  /** The seed of `math.random`. */
  readonly seed: number;
  /** Called before each line. Returns whether to inspect the script there. May throw to abort the script. */
  beginLine(line: number): boolean;
}

export interface LuaSource {
  readonly source: Uint8Array;
  /** Whether the source is a function library. If so, the last argument names the function. See `functionPrelude`. */
  readonly isLibrary?: boolean;
  /** The digest of the source. */
  readonly sha: string;
  /** The script's name in error messages. */
  readonly name: string;
}

/** The values of a script's `KEYS` and `ARGV`. */
export interface LuaInput {
  readonly keys: readonly Uint8Array[];
  readonly args: readonly Uint8Array[];
}

/** A script's return value, converted according to Redis's rules. Both nil and false become undefined. */
export type LuaResult<Typed> = Uint8Array | number | bigint | undefined | Typed | readonly LuaResult<Typed>[];

/** The fields that mark a returned table as a typed reply, such as `{err = …}`, and their content. */
export interface LuaTypes<Typed> {
  readonly err: string;
  readonly ok: string;
  readonly double: number;
  readonly map: readonly (readonly [LuaResult<Typed>, LuaResult<Typed>])[];
  readonly set: readonly LuaResult<Typed>[];
  readonly big_number: string;
  readonly verbatim_string: string;
}

/** Converts each kind of typed table to a result. */
export type LuaConverters<Typed> = {
  readonly [Field in keyof LuaTypes<Typed>]: (content: LuaTypes<Typed>[Field]) => Typed;
};
