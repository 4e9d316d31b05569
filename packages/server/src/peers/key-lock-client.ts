import { ByteReader, ByteWriter, type Clock } from '@dcache/base';
import { nameOf } from '@dcache/state';
import type { KeyLocks, LockedKeys } from '../log/key-locks.js';
import { ForwardFrame, type FrameSender } from './forwarder.js';

/*
 *   request   number:varint | count:varint | count x key:bytes     (no keys: all)
 *   granted   number:varint
 *   end       number:varint
 */

/** With more keys, a lock is a long one, for all keys. */
const maxLockedKeys = 1_000;
/** Maximum time to wait for a lock, in milliseconds. */
const maxWaitMs = 2_000;

export interface Lock {
  end(): void;
}

export interface KeyLockClientParts {
  readonly sender: FrameSender;
  readonly locks: KeyLocks;
  /** The id of the leader, or 0. */
  readonly leader: () => number;
  readonly self: () => number;
  readonly clock: Clock;
}

/** Takes locks for this node: see `KeyLocks`. */
export class KeyLockClient {
  readonly maxKeys: number = maxLockedKeys;
  readonly #parts: KeyLockClientParts;
  #taken: Promise<void> | undefined;
  #number = 0;
  #granted: () => void = () => {};
  /** Asks for the lock that this node has again. */
  #renew: (() => void) | undefined;

  constructor(parts: KeyLockClientParts) {
    this.#parts = parts;
  }

  /** Resolves at the end of the lock that this node has now. Undefined if it has none. */
  get taken(): Promise<void> | undefined {
    return this.#taken;
  }

  /**
   * Resolves when this node has the lock, or when it is certain that there is none soon: the caller can always
   * continue. It must end the lock.
   */
  async take(keys: LockedKeys): Promise<Lock> {
    while (this.#taken) await this.#taken;
    let ended = (): void => {};
    this.#taken = new Promise((resolve) => {
      ended = resolve;
    });
    const number = ++this.#number;
    const giveBack = await this.#ask(number, keys);
    return {
      end: () => {
        this.#renew = undefined;
        giveBack?.();
        this.#taken = undefined;
        ended();
      },
    };
  }

  /** Keeps the lock of this node, if it has one, during long work. */
  renew(): void {
    this.#renew?.();
  }

  /** Call it when there is another leader, or the connection to the leader has ended. */
  giveUp(): void {
    this.#granted();
  }

  /** Handles the answer of the leader. Throws a `BytesError`. */
  receive(payload: Uint8Array): void {
    if (new ByteReader(payload).varint() === this.#number) this.#granted();
  }

  /** Returns a function that ends the lock. Undefined if there is no leader. */
  async #ask(number: number, keys: LockedKeys): Promise<(() => void) | undefined> {
    const { sender, locks, clock } = this.#parts;
    const [leader, self] = [this.#parts.leader(), this.#parts.self()];
    if (leader === 0) return undefined;
    const granted = new Promise<void>((resolve) => {
      this.#granted = resolve;
    });
    const isLong = keys !== 'all' && keys.size > maxLockedKeys;
    const cancel = clock.after(isLong ? 3 * maxWaitMs : maxWaitMs, this.#granted);
    const wanted = isLong ? 'all' : keys;
    const ask = (grant: () => void): void => {
      if (leader === self) locks.ask({ from: self, number, keys: wanted, grant });
      else if (sender.sendFrame(leader, ForwardFrame.lockRequest, encodeRequest(number, wanted)) !== 'sent') grant();
    };
    ask(this.#granted);
    if (isLong) ask(this.#granted);
    await granted;
    cancel();
    this.#renew = () => ask(() => {});
    return () => {
      if (leader === self) locks.end(self, number);
      else sender.sendFrame(leader, ForwardFrame.lockEnd, new ByteWriter(8).varint(number).finish());
    };
  }
}

function encodeRequest(number: number, keys: LockedKeys): Uint8Array {
  const writer = new ByteWriter(64).varint(number).varint(keys === 'all' ? 0 : keys.size);
  if (keys !== 'all') for (const key of keys) writer.bytes(Buffer.from(key, 'latin1'));
  return writer.finish();
}

/** The leader's side: handles the request of another node. Throws a `BytesError`. */
export function answerLockRequest(
  locks: KeyLocks,
  from: number,
  payload: Uint8Array,
  reply: (kind: number, payload: Uint8Array) => unknown,
): void {
  const reader = new ByteReader(payload);
  const number = reader.varint();
  const keys = new Set(reader.many(() => nameOf(reader.bytes())));
  const grant = (): void => void reply(ForwardFrame.lockGranted, new ByteWriter(8).varint(number).finish());
  locks.ask({ from, number, keys: keys.size === 0 ? 'all' : keys, grant });
}

/** The leader's side: ends the lock of another node. Throws a `BytesError`. */
export function endLock(locks: KeyLocks, from: number, payload: Uint8Array): void {
  locks.end(from, new ByteReader(payload).varint());
}
