import type { Socket } from 'node:net';
import { endWith, SocketWriter } from '@dcache/base';
import {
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
import { runCommand } from '../execution/run.js';
import type { ReplyRoom } from '../node/resources.js';
import { toError } from '../syntax/errors.js';
import { withStoredKeys } from '../syntax/key-places.js';
import { requestReader, tooLarge } from '../syntax/sizes.js';
import { fullName, hasArity } from '../syntax/subcommands.js';
import { tellMonitors } from '../types/databases.js';
import { checked } from './admission.js';
import { ConnectionMemory } from './connection-memory.js';
import { fromEngine } from './engine-replies.js';
import { type Claim, claimOf } from './key-claims.js';
import { type EndCommand, maxAheadBytes, Pipeline } from './pipeline.js';
import { PipelinedJobs } from './pipelined-jobs.js';
import { PipelinedWrites } from './pipelined-writes.js';
import { isPlain, QuickCommands, type QuickConnection } from './quick-commands.js';
import type { ReplyQueue, Slot } from './reply-queue.js';
import { isPaused, isTooLate, nextReplies, outlives } from './run-rules.js';
import { commands } from './table.js';
import { addToTransaction, refusedIn } from './transaction-queue.js';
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

/** One RESP connection of the main thread. */
export class RespConnection implements QuickConnection {
  readonly client: RespClient;
  readonly #socket: Socket;
  readonly #reader: RespRequestReader;
  readonly #writer = new RespReplyWriter();
  readonly #output: SocketWriter;
  readonly #memory: ConnectionMemory;
  readonly #replies: ReplyQueue;
  readonly #pipeline: Pipeline;
  readonly #writes: PipelinedWrites;
  readonly #jobs: PipelinedJobs;
  readonly #quick: QuickCommands;
  #givesWay = false;
  #hasHeard = false;
  /** A command that waits for those that are running. */
  #next: Arguments | undefined;
  /** The keys of a read that starts now, but must wait for writes. */
  #delayed: Claim | undefined;
  /** The place of the reply to a read that has waited and runs now. */
  #slot: Slot | undefined;
  /** The client has ended its side. It still receives its replies. */
  #isHeard = false;
  #isEnding = false;
  /** The client has disconnected. The writes that have arrived are still applied, as in Redis. */
  #isGone = false;
  #goneMs = 0;

  constructor(socket: Socket, id: number, server: RespServer) {
    this.#socket = socket;
    this.#output = new SocketWriter(socket);
    this.#pipeline = new Pipeline(socket, this.#writer, server, () => this.#pump());
    this.#replies = this.#pipeline.replies;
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
    this.#writes = new PipelinedWrites((command) => server.tracking.write(this.client, command));
    this.client.write = (command) => this.#writes.write(command);
    this.#jobs = new PipelinedJobs(this.client);
    this.#quick = new QuickCommands(this);
    socket.on('data', (chunk) => this.#take(chunk));
    socket.on('drain', () => {
      this.#output.flush();
      this.#pump();
    });
    socket.on('end', () => {
      this.#isHeard = true;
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
    return this.isAnswered && isPlain(client) && !client.isSubscribed && !client.server.pause.isOn;
  }

  /** Whether the socket has the replies to all commands, and the connection goes on. */
  get isAnswered(): boolean {
    return this.isIdle && this.#output.waitingBytes === 0 && !this.#quick.isRunning && !this.#isEnding;
  }

  /** Whether the queue of replies is empty and the client may send more. */
  get isIdle(): boolean {
    const isEmpty =
      this.#replies.length === 0 && !this.#next && this.#reader.heldBytes === 0 && this.#writer.length === 0;
    return isEmpty && this.#hasRoom();
  }

  /** Sends replies without the queue. Only allowed while it is empty. */
  send(replies: Uint8Array): void {
    this.#output.write([replies]);
  }

  giveBack(bytes: Uint8Array): void {
    this.#reader.push(bytes);
    this.#pipeline.schedule();
  }

  /** Adds a command that runs already to the queue. Returns a function for its result. */
  enqueue(command: RespCommand, args: Arguments, startMs: number): EndCommand {
    return this.#pipeline.begin(this.#replies.open(), command, args, claimOf(command, args), startMs);
  }

  /** Must be called periodically. Disconnects a client that has begun a command and sent nothing since the last call. */
  endHalf(): void {
    const isHalf = this.#reader.heldBytes > 0 && this.#replies.length === 0 && !this.#next;
    // While reading is paused, the client cannot be blamed, and the held bytes may contain complete commands.
    if (isHalf && !this.#hasHeard && !this.#socket.isPaused())
      this.#refuse(new RespError('ERR Protocol error: the rest of a command did not arrive in time'));
    this.#hasHeard = false;
  }

  #take(chunk: Uint8Array): void {
    if (this.#isEnding) return;
    this.#hasHeard = true;
    this.#memory.moved();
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

  /** Returns the memory for the reply to the command that was started last. */
  #openRoom(): ReplyRoom {
    const slot = this.#slot ?? this.#replies.last;
    const room = slot?.room ?? this.#memory.openRoom();
    if (slot) slot.room = room;
    return room;
  }

  /** Runs all commands that can run now. */
  #pump(): void {
    this.#quick.release();
    try {
      while (!this.#isEnding && this.#makesRoom()) {
        const args = this.#next ?? this.#read();
        if (!args) {
          this.#isEnding = this.#isHeard || this.#isGone;
          break;
        }
        this.#next = this.#start(args) ? undefined : args;
        if (this.#next) break;
      }
    } catch (error) {
      if (!(error instanceof RespProtocolError)) throw error;
      this.#refuse(new RespError(`ERR ${error.message}`));
    } finally {
      this.#writes.flush();
      this.#jobs.flush();
    }
    if (this.#isGone) {
      this.#replies.write();
      this.#writer.take();
      return;
    }
    this.#hold();
    // Stop reading from a client that does not read. A little more is read, because only reading shows that a client has
    // disconnected. Otherwise it would keep its place while others wait for memory.
    const isFull = this.#reader.heldBytes >= maxAheadBytes && (this.#next || !this.#hasRoom());
    if (isFull || this.#givesWay || this.#memory.waitsForRequests) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
    this.#flush();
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
    if (this.#pipeline.isFull) return false;
    if (this.#isGone) return true;
    const unreadBytes = this.#output.waitingBytes + this.#writer.length;
    return (
      unreadBytes < maxUnreadBytes &&
      unreadBytes + this.#replies.expectedBytes <= maxUnreadBytes &&
      (!this.client.server.engine || this.#memory.fitsReply(this.#replies.lastBytes))
    );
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

  /** Returns false if the command must wait for running ones. */
  #start(args: Arguments): boolean {
    const { client } = this;
    const named = commands.named(args[0]!);
    const asked = client.debugger ? client.debugger.replace(named) : named;
    // A definition may assume the number of its arguments. With another number, only `#run` sees it, and refuses it.
    const command = asked && hasArity(asked.arity, args) ? asked : undefined;
    const claim = client.transaction ? undefined : claimOf(command, args);
    if (this.#isGone && command) {
      if (isTooLate(command, this.#goneMs, client)) this.#isEnding = true;
      if (this.#isEnding || !outlives(command, client)) return true;
    }
    client.isPaused = command !== undefined && isPaused(command, args, client);
    if (client.isPaused) {
      client.server.pause.afterwards(this.#pipeline.schedule);
      return false;
    }
    const joins = (shared: Claim): boolean =>
      this.#writes.groups.takes(command, args, shared) || this.#jobs.groups.takes(command, args, shared);
    // Tracking and engines need the reads of a client in their place.
    const canDelay = command?.kind === 'read' && claim && !client.tracking && !client.server.engine;
    const isDelayed = canDelay && !this.#pipeline.isFull && this.#pipeline.delays(claim);
    const { scripts } = this.#jobs;
    if (scripts.holds(command, claim, this.#pipeline.runningScripts)) return false;
    const isJoined = scripts.takes(command, claim, this.#pipeline.running);
    if (!isDelayed && !isJoined && !this.#pipeline.admits(claim, joins)) return false;
    const isFollowed = this.#reader.heldBytes > 0;
    this.#writes.groups.starts(command, args, claim, isFollowed);
    this.#jobs.groups.starts(command, args, claim, isFollowed);
    scripts.starts(command, claim, isFollowed);
    // HELLO and RESET change the protocol only for their own replies and those after them.
    if (command?.kind === 'session') this.#replies.write();
    client.server.commands++;
    client.lastCommand = asked ? fullName(asked, args) : '';
    client.lastMs = client.server.clock.monotonicMs();
    const slot = this.#replies.open();
    const { accounting } = client.server;
    const startMs = performance.now();
    let reply: RespReply | Promise<RespReply>;
    this.#delayed = isDelayed ? claim : undefined;
    try {
      reply = this.#run(asked, args);
    } catch (error) {
      accounting.refused(error);
      reply = toError(error);
    }
    this.#delayed = undefined;
    this.#writes.groups.started();
    this.#jobs.groups.started();
    scripts.started();
    // CLIENT REPLY ON is answered.
    slot.isSilent = client.replies === 'off' || client.replies === 'skip';
    nextReplies(client);
    // CLIENT CACHING applies to the next command, or to the next transaction.
    if (client.tracking && command?.name !== 'client' && !client.transaction) client.tracking.caching = undefined;
    if (!(reply instanceof Promise)) {
      if (command && !(reply instanceof RespError)) accounting.done(command, args, startMs);
      slot.reply = reply;
      slot.isDone = true;
      return true;
    }
    const end = this.#pipeline.begin(slot, command, args, claim, startMs);
    if (command?.canWait) this.#watchWait(reply);
    reply.then(end, (error: unknown) => end(toError(error), error));
    return true;
  }

  /** A client that has ended its input does not wait. The commands behind a wait without a reply do not run. */
  #watchWait(reply: Promise<RespReply>): void {
    if (this.#isHeard) this.client.waiting?.leave('end-of-input');
    reply.then(
      (result) => result === noReply && this.#end(),
      () => {},
    );
  }

  #run(command: RespCommand | undefined, args: Arguments): RespReply | Promise<RespReply> {
    const { client } = this;
    if (!client.server.faults) return this.#runChecked(command, args);
    return runWithFaults(
      command,
      client,
      () => this.#runChecked(command, args),
      () => this.destroy(),
    );
  }

  #runChecked(command: RespCommand | undefined, args: Arguments): RespReply | Promise<RespReply> {
    const { client } = this;
    const { transaction } = client;
    const database = transaction?.database ?? client.database;
    let known: RespCommand;
    let stored: Arguments;
    try {
      known = checked(command, args, client);
      stored = withStoredKeys(known, args, database);
    } catch (error) {
      throw refusedIn(client, command, error);
    }
    client.server.accounting.usesKeys(known, stored);
    if (!transaction || (known.kind === 'session' && known.isImmediate)) {
      const claim = this.#delayed;
      this.#delayed = undefined;
      return claim ? this.#runLater(claim, () => this.#runNow(known, args, stored)) : this.#runNow(known, args, stored);
    }
    addToTransaction(transaction, { command: known, args: stored, given: args, database }, client.server);
    return queued;
  }

  /** `stored` are the arguments with the keys as the store keeps them. */
  #runNow(command: RespCommand, args: Arguments, stored: Arguments): RespReply | Promise<RespReply> {
    if (command.name !== 'exec') tellMonitors(command, args, this.client);
    const { engine } = this.client.server;
    if (engine?.takes(command))
      return fromEngine(this.client, command.kind === 'read' && !command.canWait, () =>
        engine.run(command, stored, this.client),
      );
    if (command.kind !== 'session') return runCommand(command, stored, this.client);
    const reply = command.run(stored, this.client);
    this.#reader.isStranger = this.client.access === undefined;
    return reply;
  }

  /** Runs a read after the writes of its keys. */
  #runLater(claim: Claim, run: () => RespReply | Promise<RespReply>): Promise<RespReply> {
    const slot = this.#replies.last;
    return new Promise((resolve, reject) => {
      this.#pipeline.delay(claim, () => {
        this.#slot = slot;
        try {
          resolve(run());
        } catch (error) {
          reject(error);
        } finally {
          this.#slot = undefined;
        }
      });
    });
  }

  /** Closes the connection without its pending replies. */
  destroy(): void {
    this.#socket.destroy();
  }

  #flush(): void {
    this.#replies.write();
    if (this.#writer.length > 0) this.#output.write(this.#writer.take());
    this.#memory.unread.count(this.#output.waitingBytes);
    if (!this.#isEnding || this.#replies.length > 0 || this.#socket.writableEnded) return;
    this.#output.flush(Number.POSITIVE_INFINITY);
    if (this.#isHeard) this.#socket.end();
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
    this.#pipeline.schedule();
    return true;
  }

  #end(): void {
    // Commands that wait for the read barrier count as started, so they get their replies.
    if (this.#quick.isReading) this.#pump();
    this.#isEnding = true;
    this.#next = undefined;
    this.client.waiting?.leave('closing');
    this.#pipeline.schedule();
  }
}
