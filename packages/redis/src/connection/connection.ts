import type { Socket } from 'node:net';
import { endWith, SocketWriter } from '@dcache/base';
import {
  manyItems,
  noReply,
  queued,
  RespError,
  RespProtocolError,
  type RespReply,
  RespReplyWriter,
  type RespRequestReader,
  RespTooLargeError,
} from '@dcache/protocol/commands';
import { type Arguments, RespClient, type RespCommand, type RespServer } from '../command/command.js';
import { Moment, Step, type StepOwner } from '../execution/step.js';
import { StepQueue } from '../execution/step-queue.js';
import type { ReplyRoom } from '../node/resources.js';
import { isUnavailable, toError } from '../syntax/errors.js';
import { requestReader, tooLarge } from '../syntax/sizes.js';
import { fullName, hasArity } from '../syntax/subcommands.js';
import { ConnectionMemory } from './connection-memory.js';
import { dispatch, mayFollow } from './dispatch.js';
import { FailedPipeline } from './failed-pipeline.js';
import { KeyPrefixes, stepKeys } from './key-prefixes.js';
import { isPlain, type QuickConnection, QuickGets } from './quick-gets.js';
import { ReplyQueue, type Slot } from './reply-queue.js';
import { isPaused, isRefusedAtStart, isTooLate, nextReplies, outlives } from './run-rules.js';
import { commands } from './table.js';
import { isOnlyQueued } from './transactions.js';
import { maxAheadBytes } from './unread-replies.js';
import { runWithFaults } from './with-faults.js';

/** The server reads no further commands while a client has this many bytes of unread replies. */
const maxUnreadBytes = 1_048_576;
/** A client with more bytes of unread messages is disconnected. */
const maxPushedBytes = 33_554_432;
/** After the last reply, a client may send this number of bytes until it notices the end. */
const maxDroppedBytes = 1_048_576;
/** The approximate memory of a key that WATCH remembers, in bytes. */
const watchBytes = 256;
/** Input of this size can contain thousands of arguments, so other clients are served after it. In bytes. */
const largeChunkBytes = 32_768;

/**
 * One RESP connection of the main thread. A command passes these stations, and `#pump` moves all of them on after each event:
 *
 *   #reader   Its bytes have arrived. `QuickGets` answers plain GETs before this.
 *   #next     It is parsed, but must wait for the commands before it: see `mayFollow`.
 *   #steps    It is admitted, and waits or runs as a step. A session command runs at once instead, as `#running` if that takes time.
 *   #replies  It has had a place here since its admission. Its reply leaves when all earlier ones have.
 *   #output   The reply waits for the socket.
 *
 * A connection is open, and then ends in one or more of three ways:
 *
 *   #hasInputEnded  The client has ended its side. Its commands still run, and it gets their replies.
 *   #isEnding       No further command is admitted. The socket is ended after the last reply.
 *   #isGone         The socket is closed. Writes that have arrived are still applied, as in Redis, and replies are dropped.
 *
 * Invariants: replies and messages are sent in the order of `#replies`. Nothing is admitted while `#running` is set. Input is not read
 * while much of it waits or the client reads no replies, so the memory of a connection is bounded.
 *
 * Example: `SET a 1`, `PING` and `GET a` arrive together. SET becomes a step. PING stays in `#next`, and GET in `#reader`. When the
 * run of SET has ended, PING is answered and GET becomes a step. Its reply follows after the read barrier.
 */
export class RespConnection implements QuickConnection {
  readonly client: RespClient;
  readonly #socket: Socket;
  readonly #reader: RespRequestReader;
  readonly #writer = new RespReplyWriter();
  readonly #output: SocketWriter;
  readonly #memory: ConnectionMemory;
  readonly #replies: ReplyQueue;
  readonly #steps: StepQueue = new StepQueue({
    onPartEnd: () => this.#schedule(),
    onUnavailable: () => this.failPipeline(),
  });
  readonly #owner: StepOwner;
  readonly #quick: QuickGets;
  #failed: FailedPipeline | undefined;
  /** Set while commands are admitted. */
  #moment: Moment | undefined;
  /** The time at which the steps of the current part have ended, or 0. Those of an engine end one by one. */
  #endMs = 0;
  #receivedBytes = 0;
  /** Reading is paused for a turn, so that other clients are served. */
  #givesWay = false;
  /** Input has arrived since the last call of `endHalf`. */
  #hasNewInput = false;
  #isScheduled = false;
  /** A command that waits for those before it. */
  #next: Arguments | undefined;
  /** Set while `#next` waits for the prefixes of its keys. */
  #prefixes: KeyPrefixes | undefined;
  /** The place of the reply to a command that runs outside of the steps. Nothing else runs meanwhile. */
  #running: Slot | undefined;
  #hasInputEnded = false;
  #isEnding = false;
  #isGone = false;
  /** The time at which the socket was closed. */
  #goneMs = 0;

  constructor(socket: Socket, id: number, server: RespServer) {
    this.#socket = socket;
    this.#output = new SocketWriter(socket);
    this.#replies = new ReplyQueue(this.#writer, (error) => server.accounting.repliedError(error));
    this.#memory = new ConnectionMemory(
      socket,
      server.resources,
      (reason) => this.#refuse(reason),
      () => this.#pump(),
    );
    this.#reader = requestReader(server.limits);
    this.#reader.isStranger = server.authorize !== undefined;
    const placeOf = (host: string | undefined, port: number | undefined): string =>
      host === undefined ? '' : `${host.replace(/^::ffff:/, '')}:${port}`;
    this.client = new RespClient({
      id,
      address: placeOf(socket.remoteAddress, socket.remotePort),
      localAddress: placeOf(socket.localAddress, socket.localPort),
      server,
      writer: this.#writer,
      sinceMs: server.clock.monotonicMs(),
      access: server.authorize ? undefined : 'write',
      push: (reply) => this.#push(reply),
      end: () => this.#end(),
      openRoom: () => this.#openRoom(),
      moved: () => ({ received: socket.bytesRead ?? 0, sent: socket.bytesWritten ?? 0 }),
      buffered: () => ({
        requests: this.#reader.heldBytes,
        replies: this.#output.waitingBytes + this.#writer.length,
      }),
    });
    this.#owner = {
      client: this.client,
      openRoom: () => this.#memory.openRoom(),
      moment: () => this.#moment ?? new Moment(server),
      ended: (step) => this.#ended(step),
    };
    this.#quick = new QuickGets(this);
    socket.on('data', (chunk) => this.#take(chunk));
    socket.on('drain', () => {
      this.#output.flush();
      this.#pump();
    });
    socket.on('end', () => {
      this.#hasInputEnded = true;
      this.client.waiting?.leave('end-of-input');
      this.#pump();
    });
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      this.#memory.close();
      this.#isGone = true;
      this.#goneMs = server.clock.monotonicMs();
      this.client.waiting?.leave('disconnected');
      this.#pump();
    });
  }

  /** Whether the state of the connection has no influence on simple commands, and nothing is pending. */
  get isPlainAndIdle(): boolean {
    const { client } = this;
    const isAnswered = this.isIdle && this.#output.waitingBytes === 0 && !this.#quick.isReading && !this.#isEnding;
    return isAnswered && isPlain(client) && !client.isSubscribed && !client.server.pause.isOn && !this.#failed?.isOpen;
  }

  /** Whether the queue of replies is empty and the client may send more. */
  get isIdle(): boolean {
    const isEmpty =
      this.#replies.length === 0 && !this.#next && this.#reader.heldBytes === 0 && this.#writer.length === 0;
    return isEmpty && this.#hasRoom();
  }

  get lastReplyBytes(): number {
    return this.#replies.lastBytes;
  }

  /** Sends replies without the queue. Only allowed while it is empty. */
  send(replies: Uint8Array): void {
    this.#output.write([replies]);
  }

  giveBack(bytes: Uint8Array): void {
    this.#reader.push(bytes);
    this.#schedule();
  }

  /** A command of this client has failed because the cluster is not available. See `FailedPipeline`. */
  failPipeline(): void {
    this.#failed ??= new FailedPipeline(
      () => ({
        receivedBytes: this.#receivedBytes,
        isPaused: this.#socket.isPaused(),
        hasHeldError: this.#replies.hasError || this.#steps.holdsReplies,
      }),
      this.#schedule,
    );
    this.#failed.begin();
  }

  /** Must be called periodically. Disconnects a client that has begun a command and sent nothing since the last call. */
  endHalf(): void {
    const isHalf = this.#reader.heldBytes > 0 && this.#replies.length === 0 && !this.#next;
    // While reading is paused, the client cannot be blamed, and the held bytes may contain complete commands.
    if (isHalf && !this.#hasNewInput && !this.#socket.isPaused())
      this.#refuse(new RespError('ERR Protocol error: the rest of a command did not arrive in time'));
    this.#hasNewInput = false;
  }

  #take(chunk: Uint8Array): void {
    if (this.#isEnding) return;
    this.#hasNewInput = true;
    this.#receivedBytes += chunk.length;
    this.#failed?.receive(this.#output.waitingBytes > 0);
    this.#memory.moved();
    this.#steps.noteInput();
    const at = this.#quick.run(chunk);
    if (at === chunk.length) return;
    this.#reader.push(at === 0 ? chunk : chunk.subarray(at));
    this.#pump();
    if (chunk.length >= largeChunkBytes) this.#giveWay();
  }

  /** After much input, other clients are served before the rest is read. */
  #giveWay(): void {
    const { slices } = this.client.server.resources;
    if (slices.hasTime || this.#givesWay) return;
    this.#givesWay = true;
    this.#socket.pause();
    void slices.next().then(() => {
      this.#givesWay = false;
      this.#pump();
    });
  }

  /** Counts the memory of the commands that have not run. */
  #hold(): void {
    const { heldBytes, missingBytes } = this.#reader;
    const { transaction, watched } = this.client;
    const queuedBytes = (transaction?.bytes ?? 0) + watched.size * watchBytes;
    this.#memory.countRequests(heldBytes, queuedBytes, missingBytes, this.#isEnding);
  }

  /** Returns the memory for the reply to the command that runs outside of the steps. */
  #openRoom(): ReplyRoom {
    const slot = this.#running;
    const room = slot?.room ?? this.#memory.openRoom();
    if (slot) slot.room = room;
    return room;
  }

  /** Calls `#pump` at the end of this turn. If it throws, the connection is closed. */
  readonly #schedule = (): void => {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    process.nextTick(this.#turn);
  };

  readonly #turn = (): void => {
    this.#isScheduled = false;
    this.client.server.guard.run('client', this.#pump, this.destroy);
  };

  /** Runs all commands that can run now. */
  readonly #pump = (): void => {
    const steps = this.#steps;
    this.#quick.release();
    this.#endMs = 0;
    while (steps.mayBegin && !this.#running) {
      this.#admit();
      const { next } = steps;
      if (!next || this.#running) break;
      if (this.#isGone && !steps.isRunning && isTooLate(next.asked, this.#goneMs, this.client)) this.#dropSteps();
      else if (!this.#isReading() || !steps.runPart()) break;
      this.#endMs = 0;
    }
    if (this.#hasInputEnded || this.#isEnding) this.client.waiting?.leave(this.#isEnding ? 'closing' : 'end-of-input');
    if (this.#isGone) {
      this.#replies.write();
      this.#writer.take();
      return;
    }
    this.#hold();
    // Stop reading from a client that does not read. A little more is read, because only reading shows that a client has
    // disconnected. Otherwise it would keep its place while others wait for memory.
    const isBusy = this.#next || steps.first || this.#running || !this.#hasRoom();
    const isFull = this.#reader.heldBytes >= maxAheadBytes && isBusy;
    if (isFull || this.#givesWay || this.#memory.waitsForRequests) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
    this.#flush();
  };

  /** Admits the commands that have arrived, until one of them must wait for the others. */
  #admit(): void {
    try {
      while (!this.#isEnding && !this.#running) {
        const hasInput = this.#next !== undefined || this.#reader.heldBytes > 0;
        if (hasInput && !(this.#steps.hasRoom && this.#makesRoom())) return;
        const args = hasInput ? (this.#next ?? this.#read()) : undefined;
        if (!args) {
          // A command that waits must first learn that the input has ended.
          this.#isEnding = (this.#hasInputEnded || this.#isGone) && !this.#steps.first;
          return;
        }
        this.#next = this.#start(args) ? undefined : args;
        if (this.#next) return;
        this.#prefixes = undefined;
      }
    } catch (error) {
      if (!(error instanceof RespProtocolError)) throw error;
      this.#refuse(new RespError(`ERR ${error.message}`));
    } finally {
      this.#moment = undefined;
    }
  }

  #dropSteps(): void {
    for (const step of this.#steps.clear()) step.end(noReply);
    this.#isEnding = true;
  }

  /** Returns the next command. If it exceeds a limit, its reply is an error and it has no other effect. */
  #read(): Arguments | undefined {
    for (;;)
      try {
        return this.#reader.next();
      } catch (error) {
        if (!(error instanceof RespTooLargeError)) throw error;
        const { transaction, server, replies } = this.client;
        if (transaction) transaction.isBroken = true;
        this.#replies.add(tooLarge(error, server.limits), replies === 'off' || replies === 'skip');
        nextReplies(this.client);
      }
  }

  #hasRoom(): boolean {
    if (this.#isGone) return true;
    const unreadBytes = this.#output.waitingBytes + this.#writer.length;
    return (
      unreadBytes < maxUnreadBytes &&
      unreadBytes + this.#replies.expectedBytes <= maxUnreadBytes &&
      (!this.client.server.engine || this.#memory.fitsReply(this.#replies.lastBytes))
    );
  }

  /** Whether the client reads its replies, so that more steps may run. */
  #isReading(): boolean {
    this.#replies.write();
    return this.#isGone || this.#output.waitingBytes + this.#writer.length < maxUnreadBytes;
  }

  /** Whether more commands may start, after the finished replies have been written. */
  #makesRoom(): boolean {
    if (this.#hasRoom()) return true;
    this.#replies.write();
    return this.#hasRoom();
  }

  /** Sends the pending replies and this error, then disconnects the client. */
  #refuse(reason: RespError): void {
    this.#quick.release();
    this.#replies.add(reason);
    this.#end();
  }

  /** Returns false if the command must wait for earlier ones. */
  #start(args: Arguments): boolean {
    const { client } = this;
    const { server } = client;
    const named = commands.named(args[0]!);
    const asked = client.debugger ? client.debugger.replace(named) : named;
    // A definition may assume the number of its arguments. With another number, only `dispatch` sees it, and refuses it.
    const command = asked && hasArity(asked.arity, args) ? asked : undefined;
    if (this.#steps.first && !mayFollow(command, client)) return false;
    if (this.#isGone && command) {
      if (!client.transaction && isTooLate(command, this.#goneMs, client)) this.#isEnding = true;
      if (this.#isEnding || !outlives(command, client)) return true;
    }
    client.isPaused = command !== undefined && isPaused(command, args, client);
    if (client.isPaused) {
      server.pause.afterwards(this.#schedule);
      return false;
    }
    if (command && args.length > stepKeys && !this.#hasPrefixes(command, args)) return false;
    // Building the write can take longer than followers wait for a silent leader. Reads have a limit, or run in steps.
    if (args.length >= manyItems && command?.kind !== 'read' && server.hasCache) server.cache.announceBusy?.();
    // HELLO and RESET change the protocol only for their own replies and those after them.
    if (command?.kind === 'session') this.#replies.write();
    server.commands++;
    client.lastCommand = asked ? fullName(asked, args) : '';
    if (!this.#moment || !this.#steps.first) this.#moment = new Moment(server);
    client.lastMs = this.#moment.monotonicMs;
    const opened = this.#replies.open();
    const slot = this.#run(asked, command, args, opened);
    if (slot !== opened) this.#replies.replace(opened, slot);
    // CLIENT REPLY ON is answered.
    slot.isSilent = client.replies === 'off' || client.replies === 'skip';
    nextReplies(client);
    // CLIENT CACHING applies to the next command, or to the next transaction.
    if (client.tracking && command?.name !== 'client' && !client.transaction) client.tracking.caching = undefined;
    this.#reader.isStranger = client.access === undefined;
    return true;
  }

  /** Whether the many keys of a command have the prefix of their database, or need none. The first call begins to add it. */
  #hasPrefixes(command: RespCommand, args: Arguments): boolean {
    const { transaction, server } = this.client;
    const database = transaction?.database ?? this.client.database;
    if (database === 0) return true;
    if (!this.#prefixes) {
      this.#prefixes = new KeyPrefixes(command, args, database, () => server.resources.slices.next());
      this.#prefixes.done.then(this.#schedule, this.destroy);
    }
    return this.#prefixes.isDone;
  }

  /** Runs a command, or adds its step. Returns the place of its reply. `command` is `asked`, if its number of arguments is right. */
  #run(asked: RespCommand | undefined, command: RespCommand | undefined, args: Arguments, slot: Slot): Slot {
    const { accounting, faults } = this.client.server;
    const refusal = this.#failed?.refusalAt(this.#receivedBytes - this.#reader.heldBytes) ?? 'none';
    const { startMs } = this.#moment!;
    let reply: RespReply | Promise<RespReply> | Step;
    this.#running = slot;
    try {
      // Clients send the commands of the group `connection` by themselves when they connect.
      reply =
        faults?.isPlanned && asked?.group !== 'connection'
          ? runWithFaults(faults, asked, this.#owner, (owner) => dispatch(asked, args, owner, refusal), this.destroy)
          : dispatch(asked, args, this.#owner, refusal, this.#prefixes?.stored);
    } catch (error) {
      accounting.refused(error);
      if (command && isRefusedAtStart(command, args, this.client)) this.failPipeline();
      else if (refusal !== 'none' && isUnavailable(error)) this.#failed!.extend();
      reply = toError(error);
    }
    if (reply instanceof Promise) {
      const end = (result: RespReply, error?: unknown): void => {
        if (command) accounting.done(command, args, command.canWait ? performance.now() : startMs, error);
        if (isUnavailable(error) && (command?.name === 'exec' || command?.name === 'watch')) this.failPipeline();
        if (result === noReply && command?.canWait) this.#end();
        [slot.reply, slot.isDone, this.#running] = [result, true, undefined];
        this.#reader.isStranger = this.client.access === undefined;
        this.#schedule();
      };
      reply.then(end, (error: unknown) => end(toError(error), error));
      return slot;
    }
    this.#running = undefined;
    if (reply instanceof Step) {
      if (!reply.isDone) this.#steps.add(reply);
      return reply;
    }
    // Adding a command to a transaction takes less time than reading the clock.
    if (command && !(reply instanceof RespError))
      accounting.done(command, args, startMs, undefined, reply === queued ? startMs : undefined);
    slot.reply = reply;
    slot.isDone = true;
    return slot;
  }

  #ended({ asked, args, kind, startMs, reply, error }: Step): void {
    if (this.#endMs === 0 || kind === 'engine') this.#endMs = performance.now();
    const endMs = this.#endMs;
    const isCounted = asked.kind !== 'read' || !this.client.isNoTouch;
    // The time in which a client has waited for data says nothing about the server.
    if (isCounted) this.client.server.accounting.done(asked, args, asked.canWait ? endMs : startMs, error, endMs);
    // The commands behind a wait without a reply do not run.
    if (reply === noReply) this.#end();
  }

  /** Closes the connection without its pending replies. */
  readonly destroy = (): void => void this.#socket.destroy();

  #flush(): void {
    this.#replies.write();
    this.#failed?.look();
    const steps = this.#steps;
    if (
      this.#failed?.isWaiting ||
      steps.holdsReplies ||
      (steps.isRunning && isOnlyQueued(steps.first, this.#writer.length))
    )
      return;
    if (this.#writer.length > 0) this.#output.write(this.#writer.take());
    this.#memory.unread.count(this.#output.waitingBytes);
    if (!this.#isEnding || this.#replies.length > 0 || this.#socket.writableEnded) return;
    this.#output.flush(Number.POSITIVE_INFINITY);
    if (this.#hasInputEnded) this.#socket.end();
    else endWith(this.#socket, '', maxDroppedBytes);
  }

  #push(reply: RespReply): boolean {
    if (this.#socket.destroyed) return false;
    const unreadBytes = this.#output.waitingBytes + this.#writer.length + this.#replies.pushedBytes;
    if (unreadBytes > maxPushedBytes || this.#memory.unread.isOverdrawn) {
      const { id, address, server } = this.client;
      server.logger.warn({ client: id, address, unreadBytes }, 'disconnected a client that does not read its messages');
      this.#socket.destroy();
      return false;
    }
    this.#quick.release();
    this.#replies.push(reply);
    this.#schedule();
    return true;
  }

  #end(): void {
    // Commands that wait for the read barrier count as started, so they get their replies.
    if (this.#quick.isReading) this.#pump();
    this.#isEnding = true;
    this.#next = undefined;
    this.client.waiting?.leave('closing');
    this.#schedule();
  }
}
