import { encodeRespReply, RespVerbatim } from '#protocol';
import { ReplyReader, type ServerReply } from '#server/simulation';
import type { Scheduler } from '../scheduler.ts';
import { Violation } from '../violation.ts';
import { ClientSocket, type SocketTarget } from './client-socket.ts';
import type { VirtualProcess } from './process.ts';

export type Library = 'ioredis' | 'node-redis';
export type Words = readonly string[];
/** The replies to a batch, or why the library has rejected it when its connection ended. */
export type Outcome = readonly ServerReply[] | 'unanswered' | 'partly answered';

/** What a client selects on each new connection. */
export interface Handshake {
  readonly database: number;
  readonly protocol: 2 | 3;
}

/** RESP3 has another null. */
const nullOfResp2 = /(^|\n)[$*]-1\r\n/;

interface Batch {
  readonly commands: readonly Words[];
  readonly replies: ServerReply[];
  readonly resolve: (outcome: Outcome) => void;
}

/**
 * A Redis client in the process of its node. Both libraries reconnect, queue commands meanwhile, and subscribe again.
 *
 *                            ioredis                            node-redis
 *   a new connection         waits while INFO says `loading`    is used at once
 *   an unanswered batch      is sent again                      is rejected
 *   a partly answered one    is rejected                        is rejected
 *   WATCH                    is forgotten silently              fails the next EXEC: compare `disconnects`
 */
export class RedisClient {
  readonly library: Library;
  disconnects = 0;
  readonly #handshake: Handshake;
  readonly #scheduler: Scheduler;
  readonly #target: SocketTarget & { readonly process: VirtualProcess };
  #subscription: { readonly channel: string; readonly hear: (message: string) => void } | undefined;
  #socket!: ClientSocket;
  #sent: Batch[] = [];
  /** Undefined while the connection is ready. */
  #queued: Batch[] | undefined = [];
  #attempts = 0;

  constructor(
    scheduler: Scheduler,
    target: SocketTarget & { readonly process: VirtualProcess },
    library: Library,
    handshake: Handshake = { database: 0, protocol: 2 },
  ) {
    this.library = library;
    this.#handshake = handshake;
    this.#scheduler = scheduler;
    this.#target = target;
    target.process.defer(() => this.#connect());
  }

  /** Sends the commands in one write. Never resolves after the end of the process. */
  send(...commands: readonly Words[]): Promise<Outcome> {
    return new Promise((resolve) => {
      const batch = { commands, replies: [], resolve };
      if (this.#queued) this.#queued.push(batch);
      else this.#write(batch);
    });
  }

  /** Call it before the client has connected. */
  subscribe(channel: string, hear: (message: string) => void): void {
    this.#subscription = { channel, hear };
  }

  #connect(): void {
    const reader = new ReplyReader();
    const { process } = this.#target;
    const { database, protocol } = this.#handshake;
    const replies: ServerReply[] = [];
    let hasResp2 = false;
    const receive = (chunk: Uint8Array): void => {
      const bytes = Buffer.from(chunk);
      hasResp2 ||= nullOfResp2.test(bytes.toString('latin1'));
      reader.push(bytes);
      for (let reply = reader.next(); reply !== undefined; reply = reader.next()) replies.push(reply);
    };
    let isOpen = true;
    const read = (): void => {
      if (!isOpen) return;
      if (protocol === 3 && hasResp2) throw new Violation('protocol', 'a client of RESP3 gets a reply in RESP2');
      for (const reply of replies.splice(0)) this.#take(reply);
      isOpen = !this.#socket.isLost;
      if (!isOpen) this.#reconnect();
    };
    this.#socket = new ClientSocket(this.#scheduler, this.#target, receive, () => process.defer(read));
    const commands = [
      ...(protocol === 3 ? [['HELLO', '3']] : []),
      ...(database > 0 ? [['SELECT', `${database}`]] : []),
    ];
    if (commands.length > 0) this.#write({ commands, replies: [], resolve: () => {} });
    if (this.library === 'ioredis') this.#checkReady();
    else this.#ready();
  }

  #checkReady(): void {
    const { disconnects } = this;
    const resolve = ([info]: Outcome): void => {
      if (textOfInfo(info)?.includes('\nloading:1') === false) this.#ready();
      else this.#target.process.clock.after(1_000, () => disconnects === this.disconnects && this.#checkReady());
    };
    this.#write({ commands: [['INFO', 'persistence']], replies: [], resolve });
  }

  #ready(): void {
    const queued = this.#queued ?? [];
    this.#queued = undefined;
    this.#attempts = 0;
    if (this.#subscription) void this.send(['SUBSCRIBE', this.#subscription.channel]);
    for (const batch of queued) this.#write(batch);
  }

  #write(batch: Batch): void {
    const encode = (words: Words): Uint8Array =>
      encodeRespReply(
        words.map((word) => Buffer.from(word)),
        2,
      );
    this.#sent.push(batch);
    this.#socket.send(() => Buffer.concat(batch.commands.map(encode)));
  }

  #take(reply: ServerReply): void {
    if (this.#subscription && Array.isArray(reply) && String(reply[0]) === 'message')
      return this.#subscription.hear(String(reply[2]));
    const batch = this.#sent[0]!;
    if (batch.replies.push(reply) === batch.commands.length) this.#sent.shift()!.resolve(batch.replies);
  }

  #reconnect(): void {
    // Before a connection is ready, it has only its handshake.
    const unfinished = this.#queued ? [] : this.#sent;
    this.#socket.close();
    this.disconnects++;
    this.#sent = [];
    this.#queued ??= [];
    for (const batch of unfinished) {
      if (batch.replies.length > 0) batch.resolve('partly answered');
      else if (this.library === 'ioredis') this.#queued.push(batch);
      else batch.resolve('unanswered');
    }
    this.#target.process.clock.after(Math.min(50 * ++this.#attempts, 2_000), () => this.#connect());
  }
}

/** Undefined for an error. */
function textOfInfo(reply: ServerReply | undefined): string | undefined {
  if (reply instanceof RespVerbatim) return reply.text;
  return reply instanceof Uint8Array ? Buffer.from(reply).toString() : undefined;
}
