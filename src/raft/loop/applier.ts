import type { Clock } from '#base';
import { asConfChangeV2, type ConfChangeV2, decodeConfChange } from '../core/conf-change.ts';
import { type ConfState, type Entry, EntryType, type Message, type SnapshotMetadata } from '../core/message.ts';
import { messageOf, RaftError } from '../errors.ts';
import { emptyConfState } from '../log/storage.ts';
import type { StateMachine } from '../state-machine.ts';
import { largeEntryBytes } from './busy.ts';

/**
 * Entries of at least `timedEntryBytes` are timed. They count as long if applying them takes at least `longEntryMs`.
 */
const timedEntryBytes = 65_536;
const longEntryMs = 100;
/**
 * An entry of this size waits for the next turn of the event loop, because building or receiving it may already have
 * been slow.
 */
export const ownTurnBytes = 524_288;

export interface ApplierOptions<Reply> {
  readonly stateMachine: StateMachine<Reply>;
  readonly clock: Clock;
  readonly sliceMs: number;
  /** Called before an entry that may be slow to apply. */
  readonly beforeLongEntry?: () => void;
  /** Called after such an entry, and after any other slow entry. */
  readonly afterLongEntry?: (durationMs: number) => void;
  /** Applies the change in the core. */
  readonly applyConfEntry: (entry: Entry) => ConfState;
  /**
   * Called for each applied entry. The reply is the new `ConfState` for a membership change, and undefined for an empty
   * entry.
   */
  readonly onApplied: (index: number, term: number, reply: Reply | ConfState | undefined) => void;
  readonly onMembership: (change: ConfChangeV2, confState: ConfState, index: number) => void;
}

/**
 * Applies committed entries to the state machine in order. Returns after `sliceMs`, so that a long queue does not delay
 * heartbeats and responses.
 *
 * After a snapshot, the state may be ahead of the entries from the core. Entries that the state already contains are
 * skipped.
 */
export class Applier<Reply> {
  readonly #options: ApplierOptions<Reply>;
  readonly #queue: Message[] = [];
  /** Position in the first message of `#queue`. */
  #entryCursor = 0;
  /** Index of the last large entry that was postponed to the next event loop turn. */
  #postponedIndex = 0;
  #index = 0;
  #term = 0;
  #confState: ConfState = emptyConfState;
  #appliedEntries = 0;

  constructor(options: ApplierOptions<Reply>) {
    this.#options = options;
  }

  /** Index of the last entry in the state machine. */
  get index(): number {
    return this.#index;
  }

  /** The log position and members of a snapshot taken now. */
  get snapshotMetadata(): SnapshotMetadata {
    return { index: this.#index, term: this.#term, confState: this.#confState };
  }

  /** Number of entries applied since the start. */
  get appliedEntries(): number {
    return this.#appliedEntries;
  }

  get isIdle(): boolean {
    return this.#queue.length === 0;
  }

  /** Records that the state machine was restored from the snapshot described by `metadata`. */
  onRestored(metadata: SnapshotMetadata): void {
    this.#index = metadata.index;
    this.#term = metadata.term;
    this.#confState = metadata.confState;
  }

  /** Adds a `storageApply` message. */
  push(message: Message): void {
    this.#queue.push(message);
  }

  /**
   * Applies entries for about `sliceMs`. Returns early when it first reaches an entry of at least `ownTurnBytes`, which
   * the next call applies. Returns the completed messages, and the size of the applied data in bytes.
   */
  run(): { readonly done: readonly Message[]; readonly bytes: number } {
    const { clock, sliceMs } = this.#options;
    const startMs = clock.monotonicMs();
    const done: Message[] = [];
    let bytes = 0;
    for (let message = this.#queue[0]; message !== undefined; message = this.#queue[0]) {
      const { entries } = message;
      while (this.#entryCursor < entries.length) {
        const entry = entries[this.#entryCursor]!;
        if (entry.data.length >= ownTurnBytes && entry.index > this.#postponedIndex) {
          this.#postponedIndex = entry.index;
          return { done, bytes };
        }
        this.#entryCursor++;
        this.#apply(entry);
        bytes += entry.data.length;
        if (this.#entryCursor < entries.length && clock.monotonicMs() - startMs >= sliceMs) return { done, bytes };
      }
      this.#queue.shift();
      this.#entryCursor = 0;
      done.push(message);
      if (clock.monotonicMs() - startMs >= sliceMs) break;
    }
    return { done, bytes };
  }

  #apply(entry: Entry): void {
    if (entry.index <= this.#index) {
      // The state machine has this entry from a snapshot, but the core must still apply a membership change.
      if (entry.type !== EntryType.normal) this.#options.applyConfEntry(entry);
      return;
    }
    let reply: Reply | ConfState | undefined;
    if (entry.type !== EntryType.normal) {
      const confState = this.#options.applyConfEntry(entry);
      this.#confState = confState;
      this.#applyMembership(entry, confState);
      reply = confState;
    } else if (entry.data.length > 0) {
      reply = entry.data.length < timedEntryBytes ? this.#applyData(entry) : this.#applyTimed(entry);
    }
    this.#index = entry.index;
    this.#term = entry.term;
    this.#appliedEntries++;
    this.#options.onApplied(entry.index, entry.term, reply);
  }

  #applyTimed(entry: Entry): Reply {
    const { clock, beforeLongEntry, afterLongEntry } = this.#options;
    const isLarge = entry.data.length >= largeEntryBytes;
    if (isLarge) beforeLongEntry?.();
    const startMs = clock.monotonicMs();
    const reply = this.#applyData(entry);
    const durationMs = clock.monotonicMs() - startMs;
    if (isLarge || durationMs >= longEntryMs) afterLongEntry?.(durationMs);
    return reply;
  }

  #applyData({ index, term, data }: Entry): Reply {
    try {
      return this.#options.stateMachine.apply({ index, term, data });
    } catch (cause) {
      throw new RaftError('state-machine', `applying entry ${index} threw: ${messageOf(cause)}`, { cause });
    }
  }

  #applyMembership(entry: Entry, confState: ConfState): void {
    const change = decodeConfChange(entry.type, entry.data);
    if (change === undefined) throw new RaftError('corrupt', `entry ${entry.index} is not a configuration change`);
    const changeV2 = asConfChangeV2(change);
    try {
      this.#options.stateMachine.applyMembership(changeV2, confState, entry.index);
    } catch (cause) {
      throw new RaftError('state-machine', `applying membership entry ${entry.index} threw: ${messageOf(cause)}`, {
        cause,
      });
    }
    this.#options.onMembership(changeV2, confState, entry.index);
  }
}
