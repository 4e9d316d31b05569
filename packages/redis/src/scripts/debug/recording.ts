import { randomInt } from 'node:crypto';
import { ByteReader, hostLimits } from '@dcache/base';
import { type Check, DcacheError, readCommand } from '@dcache/protocol/commands';
import { nameOf } from '@dcache/state';
import type { Arguments, Entries } from '../../command/command.js';

/** Limit for the memory of one session, in bytes. */
const maxBytes = hostLimits().request.debugSessionBytes;
/** The approximate memory of a call, a key or an argument in addition to its bytes. */
export const overheadBytes = 256;

/** A command that the script has run. */
export interface RecordedCall {
  /** The reply, encoded by `LuaWriter`. */
  readonly reply: Uint8Array;
  readonly isError: boolean;
  /**
   * The call's writes, as encoded log commands. Rerunning a command such as SPOP or XADD would have a different effect.
   */
  readonly writes: readonly Uint8Array[];
}

/**
 * Everything that is needed to run a script again up to the place where it has stopped. It refers to no memory of the
 * store.
 */
export class Recording {
  readonly seed: number = randomInt(2 ** 31 - 1);
  readonly calls: RecordedCall[] = [];
  /** The requests that can have an effect on the script, by the position at which they ran. */
  readonly requests: Map<number, Arguments[]> = new Map();
  /** The number of line events so far. The script is paused just before executing the last of these lines. */
  position = 0;
  /** The number of this line in the source. */
  line = 0;
  /** Another client has changed a key since the script has used it. */
  isOutdated = false;
  bytes = 0;
  /** The state of each key when the script first used it. */
  readonly #checks = new Map<string, Check>();

  get checks(): readonly Check[] {
    return this.isOutdated ? [] : [...this.#checks.values()];
  }

  /** Throws a `DcacheError` if there is no room for this number of additional bytes. */
  checkCapacity(bytes: number): void {
    if (this.bytes + bytes > maxBytes)
      throw new DcacheError(
        'too-large',
        `the script exceeded the debugger's memory limit of ${maxBytes} bytes; nothing was done`,
      );
  }

  addChecks(checks: readonly Check[]): void {
    for (const { key, condition } of checks) {
      const name = nameOf(key);
      if (this.#checks.has(name)) continue;
      this.#checks.set(name, { key: new Uint8Array(key), condition });
      this.bytes += 2 * (key.length + overheadBytes);
    }
  }

  /** Adds a request that has run at the current position. */
  addRequest(request: Arguments): void {
    if (!this.requests.has(this.position)) this.requests.set(this.position, []);
    this.requests.get(this.position)!.push(this.keep(request));
  }

  /** Copies arguments and counts their memory. The originals could keep a much larger buffer alive. */
  keep(args: Arguments): Arguments {
    for (const arg of args) this.bytes += arg.length + overheadBytes;
    this.checkCapacity(0);
    return args.map((arg) => new Uint8Array(arg));
  }
}

export function applyWrites({ writes }: RecordedCall, entries: Pick<Entries, 'apply'>): void {
  for (const write of writes) entries.apply(readCommand(new ByteReader(write)));
}
