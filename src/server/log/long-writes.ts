import { type Clock, pause, TextMap, TextSet } from '#base';
import {
  type Command,
  CommandType,
  itemCount,
  manyItems,
  type PrepareCommand,
  type Reply,
  type TransactionWrite,
  UpdateType,
} from '#protocol/commands';
import type { Preparations } from '#state';
import {
  changedKeysOf,
  estimateMovedItems,
  fieldTtlMs,
  maxUnpreparedItems,
  nameOf,
  usedKeysOf,
  withAbsoluteExpiry,
} from '#state';
import type { Store } from '#store';

/** Time budget for preparing updates in each event loop turn, in milliseconds. */
const sliceMs = 2;

/** Extra time allowed for slower nodes, as a fraction of this node's preparation time. */
const slowNodeMargin = 0.15;

/** Minimum TTL per field for a prepared update. Field TTLs start with the preparation, and must outlast it. */
const minTtlMsPerField = 0.05;

export interface LongWritesContext {
  /** Do not cache a reference to `store`, because it can be replaced. */
  readonly state: { readonly store: Store; readonly preparations: Preparations };
  /** Appends a command to the log. Resolves when this node has applied it. */
  readonly append: (command: Command) => Promise<Reply>;
  /** Resolves to the log time once this leader knows it. */
  readonly logTimeMs: () => Promise<number>;
  /** Tells the followers that this node may be unresponsive for several seconds. */
  readonly announceBusy: () => void;
  /** Like `announceBusy`, but lasts until the returned function is called. */
  readonly holdBusy: () => () => void;
  /** Calls a function in the next event loop turn. */
  readonly defer: (run: () => void) => void;
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
}

const noPrepareCommands: readonly PrepareCommand[] = [];

interface LongUpdate {
  /** The keys that the update writes or reads. */
  readonly keys: TextSet;
  /** Resolves when `end` is called, as the prepared update proceeds to the log. */
  readonly ended: Promise<void>;
  readonly end: () => void;
}

/**
 * Keeps nodes responsive during updates that involve many items, such as a union of large sets or a long `SADD`.
 *
 * Applying such an update directly would block every node. Instead, the leader first appends a `prepare` command, and
 * each node computes the result incrementally between its other work. The leader then appends the update itself, which
 * uses that result. In the meantime, only writes to the same keys wait.
 */
export class LongWrites {
  readonly #context: LongWritesContext;
  /** Commands that have been prepared, and may be appended on their next attempt. */
  readonly #preparedCommands = new WeakSet<Command>();
  #currentUpdate: LongUpdate | undefined;
  #isPreparing = false;
  /** Callbacks to run when all preparation steps have finished. */
  #waiters: (() => void)[] = [];

  constructor(context: LongWritesContext) {
    this.#context = context;
    context.state.preparations.onBegin = () => this.#startPreparing();
  }

  /**
   * Call this on the leader before a write is appended. Returns undefined if it may be appended now. Otherwise, the
   * promise resolves with the command that must be tried in its place. For a long update, the first call starts the
   * preparation, and the call after it releases the writes that were waiting for the same keys.
   */
  delay(command: Command): Promise<Command> | undefined {
    // Many small items are slow to process even if their log entry is not large.
    if (itemCount(command) >= manyItems) this.#context.announceBusy();
    if (this.#preparedCommands.delete(command)) {
      this.#currentUpdate?.end();
      return undefined;
    }
    const conflict = this.conflict(command);
    if (conflict) return conflict.then(() => command);
    const prepareCommands = this.#prepareCommandsFor(command);
    if (prepareCommands.length === 0) return undefined;
    // Only one long update is prepared at a time.
    if (this.#currentUpdate) return this.#currentUpdate.ended.then(() => command);
    return this.#prepare(command, prepareCommands);
  }

  /** Announces that the leader is busy until an entry with many items is applied. Call this just before encoding it. */
  beforeEntry(commands: readonly Command[]): void {
    let items = 0;
    for (const command of commands) items += itemCount(command);
    if (items >= manyItems) this.#context.announceBusy();
  }

  /**
   * If the command changes a key that the current long update uses, returns a promise that resolves when that update
   * proceeds to the log.
   */
  conflict(command: Command): Promise<void> | undefined {
    const current = this.#currentUpdate;
    if (!current) return undefined;
    const changedKeys = changedKeysOf(command);
    return changedKeys === 'all' || changedKeys.some((key) => current.keys.has(nameOf(key)))
      ? current.ended
      : undefined;
  }

  /** Returns a `prepare` command for each expensive update in `command`. */
  #prepareCommandsFor(command: Command): readonly PrepareCommand[] {
    // Return early, because this runs for every write and most writes are of other types.
    if (command.type !== CommandType.update && command.type !== CommandType.transaction) return noPrepareCommands;
    const { store } = this.#context.state;
    const writes = command.type === CommandType.transaction ? command.writes : [command];
    const prepareCommands: PrepareCommand[] = [];
    /** The first write to each key. */
    let firstWriteByKey: TextMap<TransactionWrite> | undefined;
    for (const write of writes) {
      if (write.type !== CommandType.update || write.update.type !== UpdateType.items) continue;
      const { key, update } = write;
      const count = estimateMovedItems(store, key, update, maxUnpreparedItems);
      if (count <= maxUnpreparedItems) continue;
      const ttlMs = fieldTtlMs(update);
      // An update that sets field TTLs is prepared only outside a transaction, and only if the TTLs will outlast the
      // preparation.
      if (ttlMs !== undefined && (write !== command || ttlMs < count * minTtlMsPerField)) continue;
      // An earlier write to the same key in this transaction would invalidate the prepared result. The writes are
      // reversed because the map keeps the last entry for each key.
      firstWriteByKey ??= new TextMap(
        writes.toReversed().flatMap((other) => ('key' in other ? [[nameOf(other.key), other] as const] : [])),
      );
      if (update.replaces || firstWriteByKey.get(nameOf(key)) === write)
        prepareCommands.push({ type: CommandType.prepare, key, update });
    }
    return prepareCommands;
  }

  /** Appends the `prepare` commands and waits for their results. Resolves to the command to append next. */
  async #prepare(command: Command, prepareCommands: readonly PrepareCommand[]): Promise<Command> {
    const { append, clock, logTimeMs } = this.#context;
    const keys = new TextSet(prepareCommands.flatMap(usedKeysOf).map(nameOf));
    let resolve = (): void => {};
    const ended = new Promise<void>((done) => {
      resolve = done;
    });
    const current: LongUpdate = {
      keys,
      ended,
      end: () => {
        if (this.#currentUpdate === current) this.#currentUpdate = undefined;
        resolve();
      },
    };
    this.#currentUpdate = current;
    const startMs = clock.monotonicMs();
    // While the nodes are holding this many items, a garbage collection can take as long as an election timeout.
    const stopAnnouncing = itemCount(command) >= manyItems ? this.#context.holdBusy() : undefined;
    try {
      const first = prepareCommands[0]!;
      // Fix the expiry time now, so that the `prepare` command and the later update compute the same result.
      if (command.type === CommandType.update && fieldTtlMs(first.update) !== undefined) {
        const update = withAbsoluteExpiry(first.update, await logTimeMs());
        command = { ...command, update };
        prepareCommands = [{ ...first, update }];
      }
      await Promise.all(prepareCommands.map(append));
      if (this.#isPreparing) await new Promise<void>((done) => this.#waiters.push(done));
      const marginMs = slowNodeMargin * (clock.monotonicMs() - startMs);
      await pause(clock, marginMs);
    } catch {
      // Ignore the error. Appending the update will fail for the same reason, and report it to the client.
    }
    stopAnnouncing?.();
    this.#preparedCommands.add(command);
    return command;
  }

  #startPreparing(): void {
    if (this.#isPreparing) return;
    this.#isPreparing = true;
    this.#context.defer(this.#runSlice);
  }

  /** Runs preparation steps for one time slice. Continues in the next turn if any steps remain. */
  readonly #runSlice = (): void => {
    const { clock, defer, state } = this.#context;
    const endMs = clock.monotonicMs() + sliceMs;
    while (state.preparations.step()) {
      if (clock.monotonicMs() >= endMs) return defer(this.#runSlice);
    }
    this.#isPreparing = false;
    for (const done of this.#waiters.splice(0)) done();
  };
}
