import { ByteWriter } from '@dcache/base';
import {
  type Command,
  checkCommand,
  DcacheError,
  type Found,
  maxLimits,
  type ReadLevel,
  type Reply,
} from '@dcache/protocol/commands';
import type { PlainState } from '@dcache/redis/thread';
import type {
  CallStart,
  CallStatus,
  Control,
  Handlers,
  RelayEnd,
  RelayedClient,
  ToMain,
  ToThread,
} from './messages.js';
import { compact, Outbox } from './outbox.js';
import { decodeOutcomes, writeNumbered } from './write-codec.js';

/** The I/O thread's end of something that the main thread serves. */
export interface RelayTarget extends RelayEnd {
  /** A call has ended. */
  finished?(status: CallStatus | undefined): void;
  /** A peer has proved its identity. */
  proven?(): void;
  /** The main thread has answered `receivedBytes`, and nothing is pending. */
  plain?(receivedBytes: number, state: PlainState): void;
}

interface Waiting<Result> {
  readonly resolve: (result: Result) => void;
  readonly reject: (error: Error) => void;
}

/** The values of a read are larger than the caller allowed, so they were not copied. */
export class LargeValues extends Error {
  readonly bytes: number;

  constructor(bytes: number) {
    super(`the values have ${bytes} bytes`);
    this.bytes = bytes;
  }
}

/** The I/O thread's end of the channel to the main thread. */
export class MainLink {
  readonly #outbox: Outbox<ToMain>;
  readonly #targets = new Map<number, RelayTarget>();
  readonly #writes = new Map<number, Waiting<Reply>>();
  readonly #reads = new Map<number, Waiting<readonly (Found | undefined)[]>>();
  readonly #barriers = new Map<number, Waiting<void>>();
  /** The writes of this turn. */
  #writer: ByteWriter | undefined;
  /** The barrier that the reads of this turn wait for, its number, and how many they are. */
  #barrier: Promise<void> | undefined;
  #barrierNumber = 0;
  #barrierReads = 0;
  #lastNumber = 0;

  constructor(post: (messages: readonly ToMain[]) => void) {
    this.#outbox = new Outbox(post, () => {
      this.#flushWrites();
      if (this.#barrier) this.send(['barrier', this.#barrierNumber, this.#barrierReads]);
      this.#barrier = undefined;
      this.#barrierReads = 0;
    });
  }

  send(message: ToMain): void {
    this.#outbox.add(message);
  }

  /** Gives the main thread a connection. Returns its number. */
  open(client: RelayedClient, target: RelayTarget): number {
    const id = ++this.#lastNumber;
    this.#targets.set(id, target);
    this.send(['open', id, client]);
    return id;
  }

  /** Lets the main thread run a call. Returns its number. */
  call(call: CallStart, target: RelayTarget): number {
    const id = ++this.#lastNumber;
    this.#targets.set(id, target);
    this.send(['call', id, call]);
    return id;
  }

  sendBytes(id: number, bytes: Uint8Array): void {
    this.send(['data', id, compact(bytes)]);
  }

  forget(id: number): void {
    this.#targets.delete(id);
  }

  /** `timeoutMs` is how long the client waits. */
  write(command: Command, timeoutMs: number = Number.POSITIVE_INFINITY): Promise<Reply> {
    try {
      checkCommand(command, maxLimits);
    } catch (error) {
      return Promise.reject(error);
    }
    const number = ++this.#lastNumber;
    this.#writer ??= new ByteWriter(4_096);
    writeNumbered(this.#writer, number, timeoutMs, command);
    this.#outbox.schedule();
    return new Promise((resolve, reject) => this.#writes.set(number, { resolve, reject }));
  }

  #flushWrites(): void {
    const writer = this.#writer;
    this.#writer = undefined;
    if (writer) this.send(['writes', compact(writer.finish())]);
  }

  /** Resolves when the store has all that was written before this turn. All reads of a turn wait together. */
  barrier(): Promise<void> {
    this.#barrierReads++;
    if (this.#barrier) return this.#barrier;
    const number = ++this.#lastNumber;
    this.#barrierNumber = number;
    this.#outbox.schedule();
    this.#barrier = new Promise((resolve, reject) => this.#barriers.set(number, { resolve, reject }));
    return this.#barrier;
  }

  /** The main thread reads the keys. Rejects with a `LargeValues` if the values have more than `maxBytes`. */
  read(
    keys: readonly Uint8Array[],
    level: ReadLevel | undefined,
    timeoutMs: number,
    maxBytes: number,
  ): Promise<readonly (Found | undefined)[]> {
    const number = ++this.#lastNumber;
    this.send(['read', number, keys.map(compact), level, timeoutMs, maxBytes]);
    return new Promise((resolve, reject) => this.#reads.set(number, { resolve, reject }));
  }

  /** The functions for messages that concern requests or connections. */
  readonly handlers: Omit<Handlers<ToThread>, Control> = {
    outcomes: (bytes) => {
      for (const [number, outcome] of decodeOutcomes(bytes))
        if (outcome instanceof DcacheError) taken(this.#writes, number)?.reject(outcome);
        else taken(this.#writes, number)?.resolve(outcome);
    },
    passed: (number, hasPassed) => {
      const waiting = taken(this.#barriers, number);
      if (hasPassed) waiting?.resolve();
      else waiting?.reject(new Error('the main thread has to read'));
    },
    found: (number, found) => taken(this.#reads, number)?.resolve(found),
    unread: (number, code, message) => taken(this.#reads, number)?.reject(new DcacheError(code, message)),
    large: (number, bytes) => taken(this.#reads, number)?.reject(new LargeValues(bytes)),
    data: (id, bytes) => this.#targets.get(id)?.receive(bytes),
    accepted: (id, bytes) => this.#targets.get(id)?.accepted(bytes),
    end: (id) => this.#targets.get(id)?.receiveEnd(),
    close: (id) => this.#targets.get(id)?.receiveClose(),
    finished: (id, status) => this.#targets.get(id)?.finished?.(status),
    proven: (id) => this.#targets.get(id)?.proven?.(),
    plain: (id, receivedBytes, state) => this.#targets.get(id)?.plain?.(receivedBytes, state),
  };
}

function taken<Result>(waiting: Map<number, Waiting<Result>>, number: number): Waiting<Result> | undefined {
  const one = waiting.get(number);
  waiting.delete(number);
  return one;
}
