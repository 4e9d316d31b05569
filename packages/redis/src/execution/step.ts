import {
  type Check,
  type Command,
  CommandType,
  RespError,
  type RespReply,
  type WriteOrder,
} from '@dcache/protocol/commands';
import type { Arguments, Division, Queued, RespClient, RespCommand, RespServer } from '../command/command.js';
import type { ReplyRoom } from '../node/resources.js';
import type { Message } from '../shared/message-batch.js';
import { failureOf, toError } from '../syntax/errors.js';
import { checkWrite } from '../syntax/sizes.js';
import type { Remember } from './invoke.js';
import { isForLeader } from './publishing.js';
import { isShareable } from './single-write.js';

/** A write with more arguments runs alone. */
export const maxAtOnce = 10_000;
/** A change with more bytes that becomes a write runs alone, too. */
export const largeChangeBytes = 65_536;
/** From this size on, it can take a second to turn a change into a write. */
const announcedBytes = 2_097_152;

/** The readings of the clocks. They take as long as a simple command, so the commands that arrive together share them. */
export class ClockReading {
  /** Of `performance.now()`. */
  readonly startMs: number = performance.now();
  /** Of the node's clock. */
  readonly monotonicMs: number;
  readonly #server: RespServer;
  #nowMs: number | undefined;

  constructor(server: RespServer) {
    this.#server = server;
    this.monotonicMs = server.clock.monotonicMs();
  }

  /** Log time. Most commands do not need it. */
  get nowMs(): number {
    this.#nowMs ??= this.#server.data.nowMs();
    return this.#nowMs;
  }

  get maxValueBytes(): number {
    return this.#server.limits.maxValueBytes;
  }
}

/** The connection of a step. */
export interface StepOwner {
  readonly client: RespClient;
  /** Returns new memory for a reply. */
  readonly openReplyMemory: () => ReplyRoom;
  /** The time at which the commands that have arrived are admitted. */
  readonly moment: () => ClockReading;
  /** Called when a step has its reply. */
  readonly ended: (step: Step) => void;
}

/** The barrier of reads that has begun while earlier commands ran. `order` is that of the last batch among them. */
export interface EarlyBarrier {
  readonly barrier: Promise<void>;
  readonly order: WriteOrder | undefined;
}

const ignore = (): void => {};
const noChecks: readonly Check[] = [];

/** A command or a transaction, from its admission until its reply is sent. */
export class Step {
  readonly owner: StepOwner;
  /** The command that the client has named. */
  readonly asked: RespCommand;
  /** How it runs with these arguments. */
  command: RespCommand;
  readonly args: Arguments;
  readonly database: number;
  readonly remember: Remember | undefined;
  readonly startMs: number;
  /**
   * A `read` needs no log. A `write` is known before anything is read. A `task` reads before it writes. A step that runs `alone`
   * shares nothing with its neighbours. Those of an `engine` are sent together, and so are those with a `message`.
   *
   * This tells how the step could run by itself, not how it has run: a `read` or a `write` can join the task of a neighbour.
   */
  kind: 'read' | 'write' | 'task' | 'alone' | 'engine' | 'message' = 'alone';
  message: Message | undefined = undefined;
  /** For a step that runs alone or on an engine. Default: as the kind of its command demands. */
  run: (() => RespReply | Promise<RespReply>) | undefined = undefined;
  write: Command | undefined = undefined;
  /** The list of a command that runs in slices. */
  division: Division | undefined = undefined;
  /** The commands of a transaction. */
  members: readonly Step[] | undefined = undefined;
  watched: readonly Check[] = noChecks;
  /** The size of the arguments. */
  bytes = 0;
  /** The first write of this step in the transaction of its batch, or for a read the number of writes before it. */
  place = 0;
  early: EarlyBarrier | undefined = undefined;
  reply: RespReply = undefined;
  /** The cause of an error reply. */
  error: unknown = undefined;
  isDone = false;
  isSilent = false;
  room: ReplyRoom | undefined = undefined;

  constructor(owner: StepOwner, asked: RespCommand, args: Arguments, database: number, remember?: Remember) {
    this.owner = owner;
    this.startMs = owner.moment().startMs;
    this.asked = asked;
    this.command = asked;
    this.args = args;
    this.database = database;
    this.remember = remember;
  }

  /** As in Redis, `TOUCH` is an exception. */
  get isNoTouch(): boolean {
    return this.owner.client.isNoTouch && this.command.name !== 'touch';
  }

  /** The memory for the reply. */
  openReplyMemory(): ReplyRoom {
    this.room ??= this.owner.openReplyMemory();
    return this.room;
  }

  end(reply: RespReply): void {
    this.reply = reply;
    this.isDone = true;
    this.owner.ended(this);
  }

  fail(error: unknown): void {
    const isAborted = this.members && error instanceof RespError && error.message.startsWith('OOM');
    this.error = isAborted ? new RespError(`EXECABORT Transaction discarded because of: ${error.message}`) : error;
    this.end(toError(this.error));
  }
}

/** Decides how a command that uses entries runs. Ends it if it needs nothing of them. Throws a `RespError`. */
export function classify(step: Step): Step {
  const { asked, args, database, owner } = step;
  for (const one of args) step.bytes += one.length;
  const { server } = owner.client;
  if (step.bytes >= announcedBytes && asked.kind === 'change' && asked.asWrite && server.hasCache)
    server.cache.announceBusy?.();
  const command = asked.kind === 'change' ? plainForm(asked, args) : asked;
  step.command = command;
  step.division = args.length > maxAtOnce ? divisionOf(command, args) : undefined;
  if (step.division || (step.bytes > largeChangeBytes && command !== asked && command.kind === 'write')) return step;
  if (command.kind === 'session' || (command.kind !== 'write' && command.toPlan?.(args))) return step;
  if (command.kind !== 'write' || command.insteadFor?.(args)) {
    step.kind = command.kind === 'read' ? 'read' : 'task';
    return step;
  }
  // A command that removes more than 99 items may need steps for its reply.
  if (args.length > maxAtOnce || (command.removal?.(args) && (args[2]?.length ?? 0) > 2)) return step;
  // The node checks the write with its batch. If one is invalid, they run one by one.
  const write = command.toCommand(args, owner.moment(), database);
  step.write = write;
  if (!write) step.end(command.toReply(undefined, args));
  else if (isShareable(write)) step.kind = 'write';
  return step;
}

function divisionOf(command: RespCommand, args: Arguments): Division | undefined {
  const division = command.kind === 'write' || command.kind === 'change' ? command.divide?.(args) : undefined;
  return division && division.to - division.from > maxAtOnce ? division : undefined;
}

/** Some options of SET need a second write if the key has a collection. Nothing may come between the two. */
export function mayNeedTask({ write, command }: Step): boolean {
  return write?.type === CommandType.update && command.kind === 'write' && command.replaceCollection !== undefined;
}

/** A change as a read or a write, if its arguments allow that. */
function plainForm(command: RespCommand & { kind: 'change' }, args: Arguments): RespCommand {
  const read = command.asRead?.(args);
  if (read) return { ...command, ...read, run: read.read, kind: 'read', right: 'read', toPlan: () => undefined };
  const written = command.asWrite?.(args);
  return written ? { ...command, ...written, kind: 'write', right: 'write' } : command;
}

/** The owner of steps whose replies become a part of another reply. */
export function insideOf({ client, openReplyMemory, moment }: StepOwner): StepOwner {
  return { client, openReplyMemory, moment, ended: ignore };
}

/** Makes `step` the transaction of these commands. The caller runs the session commands among them. */
export function classifyTransaction(step: Step, queue: readonly Queued[], watched: readonly Check[]): Step {
  const { owner, remember } = step;
  const inside = insideOf(owner);
  const members = queue.map(({ command, args, database }) => new Step(inside, command, args, database, remember));
  step.members = members;
  step.watched = watched;
  const { limits } = owner.client.server;
  let isTask = watched.length > 0;
  let hasWrite = false;
  let hasRead = false;
  for (const member of members) {
    try {
      if (isForLeader(member.asked, member.args)) member.kind = 'task';
      else if (member.asked.kind === 'session') member.end(undefined);
      else if (classify(member).write) checkWrite(member.write!, limits);
    } catch (error) {
      member.end(failureOf(error));
    }
    step.bytes += member.bytes;
    hasWrite ||= member.kind === 'write';
    hasRead ||= member.kind === 'read';
    isTask ||= (!member.isDone && member.kind !== 'write' && member.kind !== 'read') || mayNeedTask(member);
  }
  // A read in a batch can miss its place, and the reply to a transaction must be complete.
  step.kind = isTask || (hasWrite && hasRead) ? 'task' : hasWrite ? 'write' : 'alone';
  return step;
}
