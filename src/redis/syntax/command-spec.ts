/** A command's name, followed by its arguments. */
export type Arguments = readonly Uint8Array[];

export type KeyRange = readonly [first: number, last: number, step: number];

export type Group =
  | 'string'
  | 'bitmap'
  | 'hash'
  | 'list'
  | 'set'
  | 'sorted-set'
  | 'stream'
  | 'geo'
  | 'hyperloglog'
  | 'generic'
  | 'transactions'
  | 'connection'
  | 'server'
  | 'cluster'
  | 'sentinel'
  | 'pubsub'
  | 'scripting';

/** The properties of a subcommand, such as CLIENT GETNAME. */
export interface Subcommand {
  readonly syntax: string;
  readonly arity: number;
}

/** The static properties of a command. `define` derives some of them from the syntax. */
export interface CommandSpec {
  /** The lowercase command name. */
  readonly name: string;
  /**
   * The argument syntax. Uppercase words are literals, `[…]` is optional, `a | b` is a choice, `(…)` is a group, and
   * `...` repeats the preceding argument. `key` and similar names are keys, and `numkeys` counts the keys that follow.
   */
  readonly syntax: string;
  /** The number of arguments, including the command name. A negative value, -N, means at least N. */
  readonly arity: number;
  /** The key positions, or undefined if there are no keys. A negative `last` counts from the end. */
  readonly keys?: KeyRange | undefined;
  /**
   * Returns the positions of all keys, for commands where these depend on the arguments. Undefined if there are none,
   * or if they are unknown.
   */
  readonly keysAt?: ((args: Arguments) => readonly number[] | undefined) | undefined;
  /** The description that `COMMAND DOCS` returns. */
  readonly summary: string;
  readonly group: Group;
  /** The flags that Redis 7.0 returns, in its order and separated by spaces. */
  readonly flags: string;
  /** Whether scripts may call the command. Subcommands are governed by their own flags. */
  readonly isForScripts: boolean;
  /** Whether the command runs a script or function. */
  readonly runsScript: boolean;
  /** Whether the command can block waiting for data. If so, nothing else runs on its connection in the meantime. */
  readonly canBlock: boolean;
  /** ACL categories in addition to those implied by the flags and the group. */
  readonly categories?: readonly string[];
  /** The subcommands, keyed by lowercase name. */
  readonly subcommands?: ReadonlyMap<string, Subcommand> | undefined;
}
