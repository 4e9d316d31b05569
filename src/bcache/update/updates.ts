import { ArgumentError, redactKey } from '#base';
import type { Space } from '../core/memory/space.ts';
import { type Change, ChangeKind, noBytes, noTags } from '../core/record/change.ts';
import { isUserTag } from '../core/record/counter.ts';
import { CacheError } from '../errors.ts';
import type { Loader } from '../fill/loader.ts';
import type { FillDefaults } from '../fill/options.ts';
import type { Activities } from '../locks/activities.ts';
import { Flight } from '../locks/flight.ts';
import type { WaitedLock } from '../locks/wait-message.ts';
import type { DeadlockDetector } from '../locks/waits.ts';
import type { Host } from '../node/host.ts';
import type { PreparedValue } from '../value/copy.ts';
import type { Coordinator, Lock } from './coordinator.ts';
import type { Updater } from './options.ts';

export interface UpdatesOptions {
  readonly host: Host;
  readonly coordinator: Coordinator;
  readonly loader: Loader;
  readonly activities: Activities;
  readonly waits: DeadlockDetector;
}

/** One call of `update`. */
export interface Update<V> {
  readonly space: Space;
  readonly key: string;
  readonly updater: Updater<V>;
  /** The options passed to this call. An existing value keeps its other settings. */
  readonly given: Partial<Pick<FillDefaults, 'ttlMs' | 'graceMs' | 'tags'>>;
  /** The options to use if the key has no value yet. */
  readonly defaults: FillDefaults;
}

/** The current value of a key, and how long it is kept. */
interface CurrentValue {
  /** The value's stamp (the logical time of its write), or 0 if the key is missing. */
  readonly stamp: number;
  readonly value: unknown;
  readonly deadlineMs: number;
  readonly graceMs: number;
  readonly tags: readonly string[];
}

/** Implements `update`. Modifies a value under its key's lock, so that concurrent updates are not lost. */
export class Updates {
  readonly #options: UpdatesOptions;

  constructor(options: UpdatesOptions) {
    this.#options = options;
  }

  /** Runs an update and returns the new value, or undefined if the updater deleted the key. */
  async update<V>(update: Update<V>, hardTimeoutMs: number, signal: AbortSignal | undefined): Promise<V | undefined> {
    const { key, space } = update;
    const { host, activities, waits } = this.#options;
    signal?.throwIfAborted();
    // `parent` is the fill or update whose callback made this call. If the lock holder waits for it, neither can
    // finish.
    const parent = activities.current;
    const holder = waits.holder(lockOf(space, key));
    if (parent !== undefined && holder?.waitsFor(parent) === true) throw recursionError(key);
    const onEnd = (): unknown => activities.unregister(flight);
    const isBackground = false;
    // The flight tracks the running update, so that a timeout, an abort or a deadlock can cancel it.
    const flight = new Flight(key, host.options.clock, isBackground, onEnd);
    activities.register(flight);
    this.#run(update, hardTimeoutMs, flight)
      .finally(onEnd)
      .then(
        (value) => flight.resolve(value),
        (error: unknown) => flight.reject(error),
      );
    const timeoutError = (): Error =>
      new CacheError(
        'update-timeout',
        `the update of '${redactKey(key)}' timed out after ${hardTimeoutMs} ms: an updater for this key is slow, or the node that coordinates the key is not responding`,
      );
    const newValue = (await flight.join({ hardTimeoutMs, signal, isAwaited: true, timeoutError }, parent)) as
      | PreparedValue
      | undefined;
    if (newValue === undefined) return undefined;
    return (newValue.cloneOnGet ? host.replica.copier.clone(newValue.value) : newValue.value) as V;
  }

  /** Repeats the update until a coordinator has accepted it. */
  async #run<V>(update: Update<V>, timeoutMs: number, flight: Flight): Promise<PreparedValue | undefined> {
    const { coordinator, activities, waits } = this.#options;
    const { replica } = this.#options.host;
    const { space, key, updater } = update;
    /** The last write that got no reply, and the stamp of the value that it was meant to replace. */
    let unconfirmedWrite:
      | { readonly newValue: PreparedValue | undefined; readonly stamp: number; readonly oldStamp: number }
      | undefined;
    for (;;) {
      const lock = await this.#acquireLock(space, key, timeoutMs, flight);
      if (lock === undefined) continue;
      const endHold = waits.beginHold(flight, lockOf(space, key));
      try {
        const current = await flight.race(this.#read(space, key, lock));
        // The previous attempt succeeded, but its coordinator failed before confirming it.
        if (unconfirmedWrite !== undefined && current.stamp === unconfirmedWrite.stamp)
          return unconfirmedWrite.newValue;
        if (unconfirmedWrite !== undefined && current.stamp !== unconfirmedWrite.oldStamp) throw unconfirmedError(key);
        const draft = replica.copier.draft(current.value) as V | undefined;
        const value = await flight.race(activities.run(flight, async () => updater(draft)));
        if (value === undefined && draft !== undefined) this.#checkDraft(key, current.value, draft);
        // `hold` encodes and copies the value without storing it.
        const newValue = value === undefined ? undefined : replica.hold(space, key, value, /* needsBytes */ true);
        const record = this.#createRecord(update, current, newValue, lock.stamp);
        const isWritten = await flight.race(coordinator.write(lock, record, timeoutMs));
        if (isWritten === true) return newValue;
        // Undefined means no reply, so the write may have been applied. False means that it was not.
        unconfirmedWrite =
          isWritten === undefined ? { newValue, stamp: lock.stamp, oldStamp: current.stamp } : undefined;
      } finally {
        endHold();
        coordinator.release(lock);
      }
    }
  }

  /** Waits for the key's lock. Resolves with undefined if the request failed and should be retried. */
  #acquireLock(space: Space, key: string, timeoutMs: number, flight: Flight): Promise<Lock | undefined> {
    const { host, coordinator, waits } = this.#options;
    // For an aborted flight, `race` rejects with the abort reason, which ends the retry loop.
    if (flight.isAborted) return flight.race(Promise.resolve(undefined));
    host.advance();
    const owner = coordinator.ownerOf(space.name, key);
    const lock = coordinator.lock(space.name, key, timeoutMs);
    const endWait = waits.beginWait(flight, {
      ...lockOf(space, key),
      owner,
      giveUp: () => flight.abort(deadlockError(key)),
    });
    return flight
      .race(lock)
      .catch((reason: unknown) => {
        // The caller has given up. Release a lock that is granted late, so that it does not block other nodes.
        lock.then(
          (lateLock) => {
            if (lateLock !== undefined) coordinator.release(lateLock);
          },
          () => {},
        );
        throw reason;
      })
      .finally(endWait);
  }

  /** Returns the current value. Reads the second tier if this node has none. */
  async #read(space: Space, key: string, { floor }: Lock): Promise<CurrentValue> {
    const { loader, host } = this.#options;
    const { entries } = host.replica.store;
    if (entries.findFresh(space, key) < 0) await loader.recover(space, key);
    const slot = entries.findFresh(space, key);
    if (slot < 0 && host.replica.store.isUnreadable(space, key, floor)) throw unreadableError(key);
    // A value stamped below the lock's `floor` has been deleted at the coordinator.
    if (slot < 0 || !entries.holdsValue(space, key) || entries.stampAt(slot) < floor)
      return { stamp: 0, value: undefined, deadlineMs: Infinity, graceMs: 0, tags: noTags };
    const { graceMs, tags } = entries.extraAt(slot);
    return {
      stamp: entries.stampAt(slot),
      value: entries.storedAt(slot).value,
      deadlineMs: entries.deadlineAt(slot),
      graceMs,
      tags: tags.filter(isUserTag),
    };
  }

  /** Throws if an updater modified its argument but returned undefined, which suggests a missing `return`. */
  #checkDraft(key: string, current: unknown, draft: unknown): void {
    const { copier } = this.#options.host.replica;
    if (Buffer.compare(copier.encode(current), copier.encode(draft)) !== 0)
      throw new ArgumentError(
        `the updater for '${redactKey(key)}' modified the old value but returned undefined; return the modified value. To delete the key, return undefined without modifying it`,
      );
  }

  /** Builds the record to write, which is a deletion if there is no new value or its TTL has run out. */
  #createRecord<V>(
    { space, key, given: overrides, defaults }: Update<V>,
    current: CurrentValue,
    newValue: PreparedValue | undefined,
    stamp: number,
  ): Change {
    const { host } = this.#options;
    host.advance();
    const inheritedOptions = {
      ttlMs: current.deadlineMs - host.options.clock.monotonicMs(),
      graceMs: current.graceMs,
      tags: current.tags,
    };
    const { ttlMs, graceMs, tags } = { ...(current.stamp === 0 ? defaults : inheritedOptions), ...overrides };
    // The coordinator replaces `dot` (the issue time) and `origin` (the writing node) when it issues the record.
    const record = { space: space.name, key, stamp, dot: stamp, origin: '' };
    if (newValue === undefined || ttlMs <= 0)
      return { ...record, kind: ChangeKind.delete, expiresAtMs: 0, graceMs: 0, tags: noTags, value: noBytes };
    // In a record, 0 means no expiry.
    const expiresAtMs = ttlMs === Infinity ? 0 : Math.max(1, host.replica.replicator.nowMs + ttlMs);
    return { ...record, kind: ChangeKind.set, expiresAtMs, graceMs, tags, value: newValue.bytes };
  }
}

function lockOf(space: Space, key: string): WaitedLock {
  return { isFill: false, space: space.name, key };
}

function recursionError(key: string): CacheError {
  return new CacheError(
    'recursive-update',
    `deadlock: the updater for '${redactKey(key)}' tried to update the same key`,
  );
}

function deadlockError(key: string): CacheError {
  return new CacheError(
    'recursive-update',
    `deadlock: another updater holds the lock on '${redactKey(key)}' and is waiting for this updater; always update keys in the same order`,
  );
}

function unreadableError(key: string): CacheError {
  return new CacheError(
    'unreadable',
    `cannot update '${redactKey(key)}', because this node cannot decode its value; give all nodes the same classes and codec, or replace the value with set or delete`,
  );
}

function unconfirmedError(key: string): CacheError {
  return new CacheError(
    'update-unconfirmed',
    `the node that coordinates '${redactKey(key)}' failed before it confirmed the update, and another node has changed the value since; read it to find out whether it contains this update`,
  );
}
