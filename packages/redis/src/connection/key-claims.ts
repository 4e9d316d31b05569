import type { Arguments, RespCommand } from '../command/command.js';
import { keyNamesOf } from '../execution/run.js';
import { hasKnownKeys } from '../syntax/key-places.js';

/** The keys that a command reads or writes. */
export interface Claim {
  readonly keys: readonly string[];
  readonly writes: boolean;
}

/** A command with more arguments runs alone, because comparing its keys with those of others takes too long. */
const maxClaimed = 1_024;

const nothing: Claim = { keys: [], writes: false };

/** Undefined if the keys of a command are unknown. Then no other command may run at the same time. */
export function claimOf(command: RespCommand | undefined, args: Arguments): Claim | undefined {
  if (!command) return nothing;
  if (command.kind === 'session' || args.length > maxClaimed || command.canWait) return undefined;
  return hasKnownKeys(command, args) && !command.readsOtherKeys?.(args) ? new LateClaim(command, args) : undefined;
}

/** Finds the names of its keys when they are compared with others. That never happens to a client that waits for each reply. */
class LateClaim implements Claim {
  readonly writes: boolean;
  readonly #command: RespCommand;
  readonly #args: Arguments;
  #keys: readonly string[] | undefined;

  constructor(command: RespCommand, args: Arguments) {
    this.writes = command.kind !== 'read';
    this.#command = command;
    this.#args = args;
  }

  get keys(): readonly string[] {
    if (this.#keys) return this.#keys;
    const keys = keyNamesOf(this.#command, this.#args) ?? [];
    this.#keys = this.writes && keys.length > 1 ? [...new Set(keys)] : keys;
    return this.#keys;
  }
}

/** The count of a writer. There are never as many readers, because a connection runs 1,024 commands with so many keys. */
const writer = 2 ** 21;

/** The keys of the running commands of a connection. Commands run concurrently if they use different keys or only read. */
export class KeyClaims {
  /** For each key, the number of readers plus `writer` for each writer. */
  readonly #keys = new Map<string, number>();
  /** The claims that are not counted in `#keys`, because no command has asked since they were taken. */
  readonly #uncounted: Claim[] = [];

  isFree(claim: Claim): boolean {
    this.#count();
    if (this.#keys.size === 0) return true;
    return claim.keys.every((key) => (this.#keys.get(key) ?? 0) < (claim.writes ? 1 : writer));
  }

  /** Whether a command reads one of the keys, or waits for a write to read it. */
  isRead({ keys }: Claim): boolean {
    this.#count();
    return keys.some((key) => (this.#keys.get(key) ?? 0) % writer !== 0);
  }

  take(claim: Claim): void {
    this.#uncounted.push(claim);
  }

  release(claim: Claim): void {
    const at = this.#uncounted.indexOf(claim);
    if (at !== -1) {
      this.#uncounted[at] = this.#uncounted.at(-1)!;
      this.#uncounted.pop();
      return;
    }
    for (const key of claim.keys) {
      const left = this.#keys.get(key)! - (claim.writes ? writer : 1);
      if (left === 0) this.#keys.delete(key);
      else this.#keys.set(key, left);
    }
  }

  #count(): void {
    for (let claim = this.#uncounted.pop(); claim; claim = this.#uncounted.pop())
      for (const key of claim.keys) this.#keys.set(key, (this.#keys.get(key) ?? 0) + (claim.writes ? writer : 1));
  }
}
