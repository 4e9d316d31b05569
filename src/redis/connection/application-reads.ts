import type { RespReply } from '#protocol/commands';
import type { Find } from '#state';
import type { Arguments, Entries, ReadCommand } from '../command/command.ts';
import { readWhole, runRead } from '../execution/invoke.ts';
import { maxInlineArguments } from '../execution/reads.ts';
import type { Inspector } from '../node/cache.ts';
import { isInspection } from '../syntax/inspection.ts';
import { withStoredKeys } from '../syntax/key-places.ts';
import { hasArity } from '../syntax/subcommands.ts';
import { hashCommands } from '../types/hashes.ts';
import { keyCommands } from '../types/keys.ts';
import { listCommands } from '../types/lists.ts';
import { setCommands } from '../types/sets.ts';
import { sortedSetCommands } from '../types/sorted-sets.ts';
import { stringCommands } from '../types/strings.ts';

/** Read commands that depend only on the values of their keys, and not on the time or other state. */
const supportedCommands = new Set(
  [
    'get mget getrange strlen exists type',
    'hget hmget hgetall hexists hkeys hvals hlen hstrlen',
    'smembers sismember smismember scard',
    'lrange lindex llen',
    'zrange zrevrange zrangebyscore zrevrangebyscore zscore zmscore zrank zrevrank zcard zcount',
  ].flatMap((line) => line.split(' ')),
);

/** A read that can run directly on the application's thread. */
export class ApplicationRead {
  readonly name: string;
  readonly hasOneKey: boolean;
  /** Whether the command only inspects keys, which does not count as using them. */
  readonly isInspection: boolean;
  readonly #command: ReadCommand;
  readonly #nameBytes: Uint8Array;

  constructor(command: ReadCommand) {
    this.name = command.name;
    // `keys[1]` is the argument index of the last key.
    this.hasOneKey = command.keys?.[1] === 1;
    this.isInspection = isInspection(command.name);
    this.#command = command;
    this.#nameBytes = Buffer.from(command.name);
  }

  /**
   * Builds the command's arguments from the application's values in `rawArgs`, starting at index `from`. Returns
   * undefined if the node must run the command.
   */
  argumentsOf(rawArgs: readonly unknown[], from: number, database: number): Arguments | undefined {
    if (rawArgs.length > maxInlineArguments) return undefined;
    const args = [this.#nameBytes];
    for (let at = from; at < rawArgs.length; at++) {
      const arg = rawArgs[at];
      if (typeof arg === 'string') args.push(Buffer.from(arg));
      else if (Buffer.isBuffer(arg)) args.push(arg);
      else return undefined;
    }
    return hasArity(this.#command.arity, args) ? withStoredKeys(this.#command, args, database) : undefined;
  }

  /** Runs the read. Command errors are thrown. */
  run(args: Arguments, database: number, find: Find, inspector: Inspector): RespReply {
    // The cast is safe because `supportedCommands` need nothing else from `Entries`.
    return runRead({ command: this.#command, args, database }, { find, inspector } as Entries, readWhole);
  }
}

/** Returns the reads that an application thread can run, by both lowercase and uppercase name. */
export function applicationReads(): ReadonlyMap<string, ApplicationRead> {
  const groups = [stringCommands, keyCommands, hashCommands, setCommands, listCommands, sortedSetCommands];
  const reads = new Map<string, ApplicationRead>();
  for (const command of groups.flat()) {
    if (command.kind !== 'read' || !supportedCommands.has(command.name)) continue;
    const read = new ApplicationRead(command);
    reads.set(command.name, read).set(command.name.toUpperCase(), read);
  }
  return reads;
}
