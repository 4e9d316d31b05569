import { noBytes } from '@dcache/base';
import type { WriteReceiver } from '@dcache/protocol/commands';
import { type Reply, ReplyType, type SetCommand } from '@dcache/protocol/commands';
import type { FindView } from '@dcache/state';
import { hasExpired, type StoredValue } from '@dcache/store';
import type { Arguments, RespClient, RespCommand } from '../command/command.js';
import type { RespCache } from '../node/cache.js';
import { beginsWithGet } from '../shared/get-fast-path.js';
import { toError } from '../syntax/errors.js';
import { type EndCommand, maxAheadBytes } from './pipeline.js';
import { plainSet } from './set-fast-path.js';
import { commands } from './table.js';

const okReply = Buffer.from('+OK\r\n');
const setName = Buffer.from('SET');
/** The second byte of a command with three arguments. */
const three = 0x33;

/** What quick commands need of their connection. */
export interface QuickConnection {
  readonly client: RespClient;
  /** Whether no command, reply or message is pending. */
  readonly isIdle: boolean;
  /** Sends replies at once. Only allowed while the connection is idle. */
  send(replies: Uint8Array): void;
  /** Gives received bytes to the general path, which reads them in a later turn. */
  giveBack(bytes: Uint8Array): void;
  /** Gives a running command its place in the order of the replies. */
  enqueue(command: RespCommand, args: Arguments, startMs: number): EndCommand;
}

/**
 * The most frequent commands of a connection on which nothing else is pending: GET, and SET without options. They need
 * neither the queue of replies nor objects for their arguments.
 */
export class QuickCommands {
  readonly #connection: QuickConnection;
  /** The SET that runs outside of the queue. */
  #set: QuickSet | undefined;
  /** Bytes that begin with a GET, and wait for the read barrier. */
  #held: Uint8Array | undefined;

  constructor(connection: QuickConnection) {
    this.#connection = connection;
  }

  /** Whether a command runs outside of the queue. */
  get isRunning(): boolean {
    return this.#set !== undefined || this.isReading;
  }

  /** Whether a GET waits for the read barrier. */
  get isReading(): boolean {
    return this.#held !== undefined;
  }

  /** Runs quick commands at the beginning of `chunk`. Returns the position of the first unprocessed byte. */
  run(chunk: Uint8Array): number {
    if (!this.isRunning && this.#isAllowed()) return chunk[1] === three ? this.#runSet(chunk) : this.#runGets(chunk);
    this.release();
    return 0;
  }

  #isAllowed(): boolean {
    const { client, isIdle } = this.#connection;
    return isIdle && isPlain(client) && !client.server.metrics.tellsEach;
  }

  /** Moves what runs here to the general path. Call it before anything else is added to the queue. */
  release(): void {
    if (this.#held) this.#connection.giveBack(this.#held);
    this.#held = undefined;
    const set = this.#set;
    if (!set) return;
    this.#set = undefined;
    const { key, value } = set.command;
    set.end = this.#connection.enqueue(commands.get('set')!, [setName, key, value], set.startMs);
  }

  /** Called with the result of a SET. */
  ended(set: QuickSet, reply: Reply | undefined, error?: unknown): void {
    const { client } = this.#connection;
    // The other writes of the same entry must receive their results, too.
    client.server.guard.run(
      'client',
      () => this.#end(set, reply, error),
      () => client.end(),
    );
  }

  #end(set: QuickSet, reply: Reply | undefined, error: unknown): void {
    if (set === this.#set && reply?.type === ReplyType.ok) {
      this.#set = undefined;
      this.#connection.client.server.accounting.set(set.command.key, set.startMs);
      this.#connection.send(okReply);
      return;
    }
    this.release();
    if (!reply) return set.end!(toError(error), error);
    try {
      const command = commands.get('set')!;
      set.end!(command.kind === 'write' ? command.toReply(reply, []) : undefined);
    } catch (refusal) {
      set.end!(toError(refusal), refusal);
    }
  }

  #runSet(chunk: Uint8Array): number {
    const { client } = this.#connection;
    const { server } = client;
    if (client.access !== 'write' || !server.hasCache || server.pause.isOn) return 0;
    const command = plainSet(chunk, server.limits);
    if (!command) return 0;
    client.lastCommand = 'set';
    client.lastMs = server.clock.monotonicMs();
    server.commands++;
    if (server.metrics.frequencies.isOn) server.metrics.frequencies.add(command.key);
    this.#set = new QuickSet(this, command, performance.now());
    server.cache.submit(command, this.#set);
    return chunk.length;
  }

  #runGets(chunk: Uint8Array): number {
    const { client } = this.#connection;
    if (!beginsWithGet(chunk) || !client.server.hasCache) return 0;
    const views = client.server.cache.views();
    if (!(views instanceof Promise)) return views ? this.#answerGets(chunk, views, performance.now()) : 0;
    // The general path counts the memory of more bytes.
    if (chunk.length > maxAheadBytes) return 0;
    this.#held = chunk;
    const startMs = performance.now();
    const end = (find?: FindView): void =>
      client.server.guard.run(
        'client',
        () => this.#answerHeld(chunk, find, startMs),
        () => client.end(),
      );
    // The general path waits for a leader, or reports the error.
    views.then(end, () => end());
    return chunk.length;
  }

  #answerHeld(chunk: Uint8Array, find: FindView | undefined, startMs: number): void {
    if (this.#held !== chunk) return;
    this.#held = undefined;
    const { cache } = this.#connection.client.server;
    const at = find && this.#isAllowed() ? this.#answerGets(chunk, untilDue(find, cache), startMs) : 0;
    if (at < chunk.length) this.#connection.giveBack(chunk.subarray(at));
  }

  #answerGets(chunk: Uint8Array, find: FindView, startMs: number): number {
    const { client } = this.#connection;
    const { server, writer } = client;
    const { gets, accounting } = server;
    const at = gets.run(chunk, find, writer.version);
    if (gets.count === 0) return 0;
    client.lastCommand = 'get';
    client.lastMs = server.clock.monotonicMs();
    server.commands += gets.count;
    this.#connection.send(gets.take());
    accounting.gets(gets, startMs);
    return at;
  }
}

/** A SET until its result arrives. */
class QuickSet implements WriteReceiver {
  readonly command: SetCommand;
  readonly startMs: number;
  readonly #quick: QuickCommands;
  /** Set when it is in the queue. */
  end: EndCommand | undefined = undefined;

  constructor(quick: QuickCommands, command: SetCommand, startMs: number) {
    this.#quick = quick;
    this.command = command;
    this.startMs = startMs;
  }

  resolve(reply: Reply): void {
    this.#quick.ended(this, reply);
  }

  reject(error: unknown): void {
    this.#quick.ended(this, undefined, error);
  }
}

/** Whether the state of the connection does not affect simple commands. */
export function isPlain(client: RespClient): boolean {
  const { access, database, isSubscribed, replies, server, tracking, transaction, writer } = client;
  return (
    access !== undefined &&
    database === 0 &&
    !server.isLoading &&
    !server.pause.holdsAll &&
    !server.faults &&
    !server.monitors.isOn &&
    !transaction &&
    !tracking &&
    !client.debugger &&
    replies === 'on' &&
    !(writer.version === 2 && isSubscribed)
  );
}

/** Ends the fast path, like a value that is too large for it. */
const due: StoredValue = {
  bytes: noBytes,
  at: 0,
  length: Number.POSITIVE_INFINITY,
  flags: 0,
  expiresAtMs: 0,
  revision: 0,
};

/** Behind a barrier, only the log may expire an entry. The general path waits for that. */
function untilDue(find: FindView, cache: Pick<RespCache, 'nowMs'>): FindView {
  return (key) => {
    const found = find(key);
    return found && found.expiresAtMs !== 0 && hasExpired(found.expiresAtMs, cache.nowMs()) ? due : found;
  };
}
