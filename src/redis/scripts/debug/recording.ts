import { randomInt } from 'node:crypto';
import { ByteReader, hostLimits } from '#base';
import { type Check, DcacheError, readCommand } from '#protocol/commands';
import { nameOf } from '#state';
import type { Arguments, Entries } from '../../command/command.ts';

/** The memory limit for one debug session. */
const maxBytes = hostLimits().request.debugSessionBytes;
/** The estimated memory overhead per call, key or argument. */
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

/** Everything needed to replay a script up to the point where it paused. Holds no references to the store's memory. */
export class Recording {
  /** Seeds `math.random`, so that every replay gets the same numbers. */
  readonly seed: number = randomInt(2 ** 31 - 1);
  readonly calls: RecordedCall[] = [];
  /** The debugger requests that can affect the script, keyed by the `position` at which they ran. */
  readonly requests: Map<number, Arguments[]> = new Map();
  /** The number of line events so far. The script is paused just before executing the last of these lines. */
  position = 0;
  /** The source line number at which the script is paused. */
  line = 0;
  /** Whether another client has changed a key since the script used it. */
  isOutdated = false;
  /** The estimated memory usage. Callers that append to `calls` must increase it. */
  bytes = 0;
  /** The state of each key when the script first used it. */
  readonly #checks = new Map<string, Check>();

  /** The conditions that detect changes by other clients. Empty once a change was detected, so it is reported once. */
  get checks(): readonly Check[] {
    return this.isOutdated ? [] : [...this.#checks.values()];
  }

  /** Throws a `DcacheError` if the recording, plus any `extraBytes`, exceeds the memory limit. */
  checkCapacity(extraBytes = 0): void {
    if (this.bytes + extraBytes > maxBytes)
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
      // The key is held twice: as a string and as bytes.
      this.bytes += 2 * (key.length + overheadBytes);
    }
  }

  /** Adds a request that has run at the current position. */
  addRequest(request: Arguments): void {
    if (!this.requests.has(this.position)) this.requests.set(this.position, []);
    this.requests.get(this.position)!.push(this.retainCopy(request));
  }

  /** Copies arguments and counts their memory. The originals could keep a much larger buffer alive. */
  retainCopy(args: Arguments): Arguments {
    for (const arg of args) this.bytes += arg.length + overheadBytes;
    this.checkCapacity();
    return args.map((arg) => new Uint8Array(arg));
  }
}

/** Applies a recorded call's writes again. */
export function applyWrites({ writes }: RecordedCall, entries: Pick<Entries, 'apply'>): void {
  for (const write of writes) entries.apply(readCommand(new ByteReader(write)));
}
