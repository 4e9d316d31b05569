/** The arguments of a command, with its name. */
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

/** The properties of a subcommand, such as GETNAME of CLIENT. */
export interface Subcommand {
  readonly syntax: string;
  readonly arity: number;
}

/** The static properties of a command. `define` derives some of them from the syntax. */
export interface CommandSpec {
  /** In lower case. */
  readonly name: string;
  /**
   * Its arguments. Words in capitals are literal, `[…]` is optional, `a | b` is a choice, `(…)` is a group, and `...`
   * repeats the argument before it. `key` and similar names are keys, and `numkeys` is the number of keys after it.
   */
  readonly syntax: string;
  /** Number of arguments including the name. If negative, the minimum. */
  readonly arity: number;
  /** Positions of its keys: first, last (negative: from the end) and step. Undefined if it has none. */
  readonly keys?: KeyRange | undefined;
  /**
   * Returns the positions of all keys, for commands where these depend on the arguments. Undefined if there are none,
   * or if they are unknown.
   */
  readonly keysAt?: ((args: Arguments) => readonly number[] | undefined) | undefined;
  /** For `COMMAND DOCS`. */
  readonly summary: string;
  readonly group: Group;
  /** The flags that Redis 7.0 returns, in its order and separated by spaces. */
  readonly flags: string;
  /** Whether scripts may call it without a subcommand. */
  readonly isForScripts: boolean;
  /** Whether it runs a script or a function. */
  readonly runsScript: boolean;
  /** Whether it can wait for data. Then it runs alone on its connection. */
  readonly canWait: boolean;
  /** Categories of access control, in addition to those that follow from the flags and the group. */
  readonly categories?: readonly string[];
  /** By their names in lower case. */
  readonly subcommands?: ReadonlyMap<string, Subcommand> | undefined;
}
