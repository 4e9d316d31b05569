import type { Socket } from 'node:net';
import type { RespReply, RespReplyWriter } from '@dcache/protocol/commands';
import type { Arguments, RespCommand } from '../command/command.js';
import type { Guard } from '../node/security.js';
import type { Accounting } from '../shared/accounting.js';
import { type Claim, KeyClaims } from './key-claims.js';
import { ReplyQueue, type Slot } from './reply-queue.js';

/** Limit for the concurrent commands of one connection. */
const maxRunning = 1_024;
/** Commands that are read before earlier ones can run, in bytes. */
export const maxAheadBytes = 16_384;

/** Ends a running command with its reply. `error` is the cause of an error reply. */
export type EndCommand = (reply: RespReply, error?: unknown) => void;

/**
 * The running commands of one connection, in the main thread or in an I/O thread. Pipelined commands run concurrently if they use
 * different keys or only read, so a pipeline of writes becomes one entry of the log. A read waits for the writes of its keys, and
 * holds up no later command of other keys. Replies are sent in the order of the commands.
 */
export class Pipeline {
  readonly replies: ReplyQueue;
  readonly #socket: Socket;
  readonly #guard: Guard;
  readonly #accounting: Accounting;
  readonly #onTurn: () => void;
  readonly #claims = new KeyClaims();
  /** The reads that wait for writes of their keys, in the order of the commands. */
  readonly #reads: { readonly claim: Claim; readonly run: () => void }[] = [];
  #running = 0;
  #runningScripts = 0;
  /** The running command does not allow any other command at the same time. */
  #isAlone = false;
  #isScheduled = false;

  /** `onTurn` is called once for all commands that end in a turn. If it throws, the connection is closed. */
  constructor(
    socket: Socket,
    writer: RespReplyWriter,
    { guard, accounting }: { readonly guard: Guard; readonly accounting: Accounting },
    onTurn: () => void,
  ) {
    this.#socket = socket;
    this.replies = new ReplyQueue(writer, (error) => accounting.repliedError(error));
    this.#guard = guard;
    this.#accounting = accounting;
    this.#onTurn = onTurn;
  }

  /** The number of commands that have begun and not ended. */
  get running(): number {
    return this.#running;
  }

  /** How many of them are scripts that may write. */
  get runningScripts(): number {
    return this.#runningScripts;
  }

  /** Whether as many commands run as one connection may have. */
  get isFull(): boolean {
    return this.#running >= maxRunning;
  }

  /**
   * Whether a command with this claim may start now. `joins` tells whether it can become a part of the write for which it would
   * wait.
   */
  admits(claim: Claim | undefined, joins: (claim: Claim) => boolean = () => false): boolean {
    if (this.#isAlone || this.isFull) return false;
    if (!claim) return this.#running === 0;
    return this.#claims.isFree(claim) || (!this.#claims.isRead(claim) && joins(claim));
  }

  /** Whether a read must wait for writes of its keys. Reads keep their order, so it also waits for earlier ones that do. */
  delays(claim: Claim): boolean {
    return this.#reads.length > 0 || !this.#claims.isFree(claim);
  }

  /**
   * Calls `run` when a read need not wait any more. Meanwhile, later commands can start. Call `begin` for the same command
   * before the end of this turn.
   */
  delay(claim: Claim, run: () => void): void {
    this.#reads.push({ claim, run });
  }

  /** A command runs, and others must wait for its keys. Returns a function for its result. */
  begin(
    slot: Slot,
    command: RespCommand | undefined,
    args: Arguments,
    claim: Claim | undefined,
    startMs: number,
  ): EndCommand {
    const scripts = Number(command?.group === 'scripting' && command.kind === 'change');
    this.#running++;
    this.#runningScripts += scripts;
    this.#isAlone = claim === undefined;
    if (claim) this.#claims.take(claim);
    return (reply, error) => {
      // The time in which a client has waited for data says nothing about the server.
      const sinceMs = command?.canWait ? performance.now() : startMs;
      if (command) this.#accounting.done(command, args, sinceMs, error);
      slot.reply = reply;
      slot.isDone = true;
      this.#running--;
      this.#runningScripts -= scripts;
      this.#isAlone = false;
      if (claim) this.#claims.release(claim);
      while (this.#reads[0] && this.#claims.isFree(this.#reads[0].claim)) this.#reads.shift()!.run();
      this.schedule();
    };
  }

  /** Calls `onTurn` at the end of this turn. */
  readonly schedule = (): void => {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    process.nextTick(this.#turn);
  };

  readonly #turn = (): void => {
    this.#isScheduled = false;
    this.#guard.run('client', this.#onTurn, this.#destroy);
  };

  readonly #destroy = (): void => void this.#socket.destroy();
}
