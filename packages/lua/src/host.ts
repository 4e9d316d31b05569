import type { LuaWriter } from './writer.js';

/** What a script can call. The functions write one value to `result`. They may throw to end the script. */
export interface LuaHost {
  /** Runs a command. Returns whether the result is an error for `redis.call`. */
  call(args: readonly Uint8Array[], result: LuaWriter): boolean;
  /** Runs a host function other than a command, such as `sha1` or `log`. */
  ask(name: string, args: readonly Uint8Array[], result: LuaWriter): void;
  /** The size of the stored data that the script has used. It may take this much more memory, if the host has it. */
  dataBytes?(): number;
  readonly debugger?: LuaDebugger;
}

export interface LuaDebugger {
  /** Lua code that receives `ask` and the table of the libraries, and returns the function that inspects the script. */
  readonly source: Uint8Array;
  /** The seed of `math.random`. */
  readonly seed: number;
  /** Returns whether the script is inspected before this line. May throw to end the script. */
  beginLine(line: number): boolean;
}

export interface LuaSource {
  readonly source: Uint8Array;
  /** Whether the source is a library. Then the last argument is the name of the function: see `functionPrelude`. */
  readonly isLibrary?: boolean;
  /** The digest of the source. */
  readonly sha: string;
  /** The script's name in error messages. */
  readonly name: string;
}

/** What a script gets as `KEYS` and `ARGV`. */
export interface LuaInput {
  readonly keys: readonly Uint8Array[];
  readonly args: readonly Uint8Array[];
}

/** What a script returns, with the conversions of Redis. Undefined is nil or false. */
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
export type LuaTyped<Typed> = { readonly [Field in keyof LuaTypes<Typed>]: (content: LuaTypes<Typed>[Field]) => Typed };
