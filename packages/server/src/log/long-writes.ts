import { type Clock, pause } from '@dcache/base';
import {
  type Command,
  CommandType,
  itemCount,
  manyItems,
  type PrepareCommand,
  type Reply,
  UpdateType,
} from '@dcache/protocol/commands';
import type { Preparations } from '@dcache/state';
import { changedKeysOf, fewItems, movedItems, nameOf, usedKeysOf } from '@dcache/state';
import type { Store } from '@dcache/store';

/** Time for preparations in one turn of the event loop, in milliseconds. */
const sliceMs = 2;

/** The other nodes may be slower than this one by this part of its time. */
const slowerPart = 0.15;

export interface LongWritesParts {
  /** Do not keep the store: it can be replaced. */
  readonly state: { readonly store: Store; readonly preparations: Preparations };
  /** Appends a command to the log. Resolves when this node has applied it. */
  readonly append: (command: Command) => Promise<Reply>;
  /** Tells the followers that this node may not answer for some seconds. */
  readonly announceBusy: () => void;
  /** Calls a function in the next turn of the event loop. */
  readonly defer: (run: () => void) => void;
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
}

const none: readonly PrepareCommand[] = [];

interface Current {
  /** The keys of the update and of the collections from which it reads. */
  readonly keys: ReadonlySet<string>;
  readonly ended: Promise<void>;
  readonly end: () => void;
}

/**
 * Updates that visit many items, such as a union of large sets. If they were simply applied, no node would serve anybody
 * meanwhile. So the leader first appends a `prepare` command, and each node computes the result in steps, between its other
 * work. Then the leader appends the update itself, which takes the result. Until then, only writes of the same keys wait.
 */
export class LongWrites {
  readonly #parts: LongWritesParts;
  readonly #prepared = new WeakSet<Command>();
  #current: Current | undefined;
  #isWorking = false;
  /** Called when all steps have ended. */
  #waiting: (() => void)[] = [];

  constructor(parts: LongWritesParts) {
    this.#parts = parts;
    parts.state.preparations.onBegin = () => this.#work();
  }

  /**
   * Call it on the leader before a write is appended. Returns a promise for the time when the write may be tried again, or
   * undefined if it may be appended now.
   */
  delay(command: Command): Promise<void> | undefined {
    // Small items take long although their entry is not large.
    if (itemCount(command) >= manyItems) this.#parts.announceBusy();
    if (this.#prepared.delete(command)) {
      this.#current?.end();
      return undefined;
    }
    const conflict = this.conflict(command);
    if (conflict) return conflict;
    const updates = this.#longUpdates(command);
    if (updates.length === 0) return undefined;
    return this.#current?.ended ?? this.#prepare(command, updates);
  }

  /** Resolves when the present update is in the log. Undefined unless the command changes one of its keys. */
  conflict(command: Command): Promise<void> | undefined {
    const current = this.#current;
    if (!current) return undefined;
    const changed = changedKeysOf(command);
    return changed === 'all' || changed.some((key) => current.keys.has(nameOf(key))) ? current.ended : undefined;
  }

  #longUpdates(command: Command): readonly PrepareCommand[] {
    // Every write passes here, and most are of other types.
    if (command.type !== CommandType.update && command.type !== CommandType.transaction) return none;
    const { store } = this.#parts.state;
    const writes = command.type === CommandType.transaction ? command.writes : [command];
    const long: PrepareCommand[] = [];
    for (const write of writes) {
      if (write.type !== CommandType.update || write.update.type !== UpdateType.items) continue;
      const { key, update } = write;
      if (movedItems(store, key, write.update, fewItems) > fewItems)
        long.push({ type: CommandType.prepare, key, update });
    }
    return long;
  }

  async #prepare(command: Command, updates: readonly PrepareCommand[]): Promise<void> {
    const { append, clock } = this.#parts;
    const keys = new Set(updates.flatMap(usedKeysOf).map(nameOf));
    let resolve = (): void => {};
    const ended = new Promise<void>((done) => {
      resolve = done;
    });
    const current: Current = {
      keys,
      ended,
      end: () => {
        if (this.#current === current) this.#current = undefined;
        resolve();
      },
    };
    this.#current = current;
    const startMs = clock.monotonicMs();
    try {
      await Promise.all(updates.map(append));
      if (this.#isWorking) await new Promise<void>((done) => this.#waiting.push(done));
      const slowerMs = slowerPart * (clock.monotonicMs() - startMs);
      await pause(clock, slowerMs);
    } catch {
      // The command itself will fail for the same reason.
    }
    this.#prepared.add(command);
  }

  #work(): void {
    if (this.#isWorking) return;
    this.#isWorking = true;
    this.#parts.defer(this.#slice);
  }

  readonly #slice = (): void => {
    const { clock, defer, state } = this.#parts;
    const endMs = clock.monotonicMs() + sliceMs;
    while (state.preparations.step()) if (clock.monotonicMs() >= endMs) return defer(this.#slice);
    this.#isWorking = false;
    for (const done of this.#waiting.splice(0)) done();
  };
}
