import { type Clock, collectionTypeOf } from '@dcache/base';
import {
  type Command,
  type CommandHandler,
  commandBytes,
  DcacheError,
  type Found,
  NotAppendedError,
  type ReadOptions,
  type Reply,
  ReplyType,
  type RequestOptions,
  type ServerInfo,
  type SessionStamp,
  takesSession,
  type WriteObserver,
  type WriteReceiver,
  withSession,
} from '@dcache/protocol/commands';
import { asValue, limited, maxJsonBytes, maxReadBytes, tooManyBytes } from '@dcache/state';
import type { FeatureGate } from '../log/feature-gate.js';
import type { GroupCommit } from '../log/group-commit.js';
import { replyOf, type WaitingWrite } from '../log/write-receiver.js';
import type { Forwarder } from '../peers/forwarder.js';
import { NodeSession } from '../peers/node-session.js';
import { LeaderDeadline, type WaitLimit } from './leader-deadline.js';
import { isMember, ReplicaReader, type ReplicaView } from './replica-reader.js';
import { WriteObservers } from './write-observers.js';

export interface RouterOptions extends ReplicaView {
  readonly groupCommit: GroupCommit;
  readonly forwarder: Forwarder;
  readonly gate?: Pick<FeatureGate, 'forLeader' | 'isReadBy'>;
  readonly clock: Clock;
  /** Maximum time for which a request waits for a leader, in milliseconds. */
  readonly requestTimeoutMs: number;
  /** Limit for the pending writes on this node, in bytes. Above it, writes fail with `busy`. Default 256 MiB. */
  readonly maxInFlightBytes?: number;
}

/** The approximate memory of a pending write in addition to its key and value. */
const writeOverheadBytes = 1_024;

/**
 * Decides which node handles a request. The leader proposes writes, and a follower forwards them. For a read, this node
 * waits for the barrier of the level and then reads its own store.
 *
 * A request waits for a leader up to its time limit, because an election is shorter than the timeout of most clients. A
 * write is sent again only if it is certainly not in the log, or if its session prevents that it is applied twice.
 */
export class Router implements CommandHandler {
  readonly reader: ReplicaReader;
  readonly #parts: RouterOptions;
  readonly #session = new NodeSession();
  readonly #leaderDeadline: LeaderDeadline;
  readonly #maxInFlightBytes: number;
  readonly #observers: WriteObservers;
  #inFlightBytes = 0;

  constructor(parts: RouterOptions) {
    this.#parts = parts;
    this.#leaderDeadline = new LeaderDeadline(parts.log, parts.clock, parts.requestTimeoutMs);
    this.reader = new ReplicaReader(parts, this.#leaderDeadline, (command, options) => this.write(command, options));
    this.#observers = new WriteObservers(parts.stateMachine, () =>
      this.reader.look({ level: 'linearizable' }, () => {}),
    );
    this.#maxInFlightBytes = parts.maxInFlightBytes ?? 256 * 1_048_576;
  }

  write(command: Command, options?: RequestOptions): Promise<Reply> {
    return replyOf((receiver) => this.submit(command, receiver, options));
  }

  /** Resolves when a request that has waited since `sinceMs` should try again. Rejects when it has waited too long. */
  waitForLeader(sinceMs: number): Promise<void> {
    return this.#leaderDeadline.next(this.#leaderDeadline.limitOf(noOptions, sinceMs));
  }

  /** Whether any writes are pending. */
  get isWriting(): boolean {
    return this.#inFlightBytes > 0;
  }

  /** Like `write`, without a promise. */
  submit(command: Command, receiver: WriteReceiver, options: RequestOptions = noOptions): void {
    const bytes = commandBytes(command);
    const isFirst = this.#inFlightBytes === 0;
    this.#inFlightBytes += bytes + writeOverheadBytes;
    const { log, groupCommit, clock } = this.#parts;
    const write = new PendingWrite(command, bytes, receiver, options, clock.monotonicMs(), this.#tried);
    // A write above the limit is accepted if no others are pending. Otherwise it would never be.
    if (!isFirst && this.#inFlightBytes > this.#maxInFlightBytes) {
      const text = `${this.#inFlightBytes} bytes of writes are under way; try again in a moment`;
      this.#settle(write, undefined, new DcacheError('busy', text));
      return;
    }
    const leader = log.leader();
    if (receiver.observe) this.#continue(write);
    else if (leader !== 0 && leader === log.id) groupCommit.add(write);
    else if (leader === 0 || !this.#forwardOnce(leader, write)) this.#continue(write);
  }

  /** Receives the result of the first attempt without a promise. Almost all writes end with it. */
  readonly #tried = (write: PendingWrite, reply: Reply | undefined, error?: unknown): void => {
    const { session } = write;
    const isOver = reply
      ? !session || reply.type !== ReplyType.sessionExpired
      : !session && !(error instanceof NotAppendedError);
    if (isOver) this.#settle(write, reply, error);
    else this.#continue(write, reply ? Promise.resolve(reply) : Promise.reject(error));
  };

  /** Repeats a write until it has a result. `attempt` is the first attempt, if there was one. */
  #continue(write: PendingWrite, attempt?: Promise<Reply>): void {
    const { command, session } = write;
    const limit = this.#leaderDeadline.limitOf(write.options, write.sinceMs);
    // From now on, `#deliver` ends the session.
    write.session = undefined;
    const begun =
      attempt && session && takesSession(command)
        ? this.#deliver(withSession(command, session), session, limit, attempt)
        : attempt;
    this.#writeAnywhere(command, limit, begun, write.receiver.observe).then(
      (reply) => this.#settle(write, reply),
      (error: unknown) => this.#settle(write, undefined, error),
    );
  }

  #settle({ bytes, session, receiver }: PendingWrite, reply: Reply | undefined, error?: unknown): void {
    this.#inFlightBytes -= bytes + writeOverheadBytes;
    if (session) this.#session.end(session);
    if (reply) receiver.resolve(reply);
    else receiver.reject(error);
  }

  /** Collections are returned as JSON. */
  read(key: Uint8Array, options: ReadOptions = {}): Promise<Found | undefined> {
    const { admit } = options;
    if (!admit) return this.reader.look(options, (find) => asValue(find(key)));
    return this.reader.look(options, (find) => {
      admit(this.#valueBytes(key));
      return asValue(find(key));
    });
  }

  readMany(keys: readonly Uint8Array[], options: ReadOptions = {}): Promise<readonly (Found | undefined)[]> {
    return this.reader.look(options, (find) => {
      const bytes = keys.reduce((sum, key) => sum + this.#valueBytes(key), 0);
      // Otherwise the request would wait for memory that it may not use.
      if (bytes > maxReadBytes) throw tooManyBytes();
      options.admit?.(bytes);
      return keys.map(limited((key) => asValue(find(key))));
    });
  }

  /** The size of a value or collection, or 0 for a missing key. */
  #valueBytes(key: Uint8Array): number {
    const { store } = this.#parts.stateMachine;
    const meta = store.peekMeta(key);
    if (!meta) return 0;
    return collectionTypeOf(meta.flags) === undefined ? meta.valueBytes : 2 * Math.min(maxJsonBytes, store.sizeOf(key));
  }

  /**
   * Whether this node knows either all members or none. While it joins, it knows some of them, until it has applied the
   * entry that makes it a member.
   */
  knowsMembers(): boolean {
    const status = this.#parts.log.status();
    return isMember(status) || status.confState.voters.length === 0;
  }

  servers(): readonly ServerInfo[] {
    const { log, stateMachine } = this.#parts;
    const { confState } = log.status();
    const leader = log.leader();
    const one = (id: number, voteStatus: ServerInfo['voteStatus']): ServerInfo => {
      const identity = stateMachine.directory.get(id);
      return {
        id: identity?.name ?? String(id),
        rpcAddr: identity?.rpcAddr ?? '',
        isLeader: id === leader,
        voteStatus,
        raftId: id,
      };
    };
    return [
      ...confState.voters.map((id) => one(id, 'Voter')),
      ...confState.learners.map((id) => one(id, 'Nonvoter')),
    ].sort((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0));
  }

  /** `attempt` is the first attempt, if it has already begun. */
  async #writeAnywhere(
    command: Command,
    limit: WaitLimit,
    attempt?: Promise<Reply>,
    observe?: WriteObserver,
  ): Promise<Reply> {
    const { log } = this.#parts;
    for (let begun = attempt; ; begun = undefined) {
      try {
        if (begun) return await begun;
        if (log.leader() !== 0) return await this.#forward(command, limit, observe);
      } catch (error) {
        if (!(error instanceof NotAppendedError)) throw error;
      }
      await this.#leaderDeadline.next(limit);
    }
  }

  /**
   * Sends a write to the leader without promises and copies, because almost all writes need one attempt. Returns false
   * if the write must take the general path.
   */
  #forwardOnce(leader: number, write: PendingWrite): boolean {
    const { command } = write;
    if (!takesSession(command) || command.session || this.#parts.gate?.isReadBy(leader, command) === false)
      return false;
    write.session = this.#session.next();
    if (!write.session) return false;
    this.#parts.forwarder.add(leader, write);
    return true;
  }

  #forLeader(leader: number, command: Command): Command {
    return this.#parts.gate?.forLeader(leader, command) ?? command;
  }

  /**
   * Sends a write to the leader until it is answered. If another node leads, a session prevents that it is applied twice. This node
   * also recognizes an observed write by its session.
   */
  async #forward(command: Command, limit: WaitLimit, observe: WriteObserver | undefined): Promise<Reply> {
    const { log } = this.#parts;
    const needsSession = observe !== undefined || log.leader() !== log.id;
    if (!needsSession || !takesSession(command) || command.session) return this.#sendToLeader(command);
    const session = this.#session;
    const stamp = session.next() ?? (await session.begin((opening) => this.#sendToLeader(opening).catch(nothingSent)));
    const stamped = withSession(command, stamp);
    const deliver = (): Promise<Reply> => this.#deliver(stamped, stamp, limit, this.#sendToLeader(stamped));
    return observe ? this.#observers.during(stamp, observe, deliver) : deliver();
  }

  /** Repeats `attempt`, the first one, until the write is answered. */
  async #deliver(stamped: Command, stamp: SessionStamp, limit: WaitLimit, attempt: Promise<Reply>): Promise<Reply> {
    const session = this.#session;
    let mayBeApplied = false;
    try {
      for (let begun = attempt; ; begun = this.#sendToLeader(stamped)) {
        try {
          const reply = await begun;
          if (reply.type !== ReplyType.sessionExpired) return reply;
          session.expired(stamp);
          // If the write was sent only once, an expired session proves that it was not applied. It can start again.
          if (!mayBeApplied) throw new NotAppendedError('the session of this node had expired');
          break;
        } catch (error) {
          // After a lost answer, no later refusal proves that nothing was done. Only the answer of the session does.
          mayBeApplied ||= error instanceof DcacheError && error.code === 'unknown-outcome';
          if (!mayBeApplied) throw error;
          if (this.#parts.clock.monotonicMs() >= limit.untilMs) throw unknownOutcome(error as Error);
        }
        try {
          await this.#leaderDeadline.next(limit);
        } catch (error) {
          throw unknownOutcome(error as Error);
        }
      }
    } finally {
      session.end(stamp);
    }
    // An error instead of the reply, so that no protocol takes it for a write without effect.
    throw new DcacheError('unknown-outcome', 'the response was lost');
  }

  #sendToLeader(command: Command): Promise<Reply> {
    const { log, groupCommit, forwarder } = this.#parts;
    const leader = log.leader();
    if (leader === 0) return Promise.reject(new NotAppendedError('no leader is known'));
    if (leader === log.id) return groupCommit.append(command);
    const sent = this.#forLeader(leader, command);
    return replyOf((receiver) => forwarder.add(leader, { command: sent, bytes: commandBytes(sent), ...receiver }));
  }
}

const noOptions: RequestOptions = {};

/** A write until its receiver has the result. */
class PendingWrite implements WaitingWrite {
  readonly command: Command;
  readonly bytes: number;
  readonly receiver: WriteReceiver;
  readonly options: RequestOptions;
  readonly sinceMs: number;
  /** Set while the forwarder has the write. */
  session: SessionStamp | undefined = undefined;
  readonly #tried: (write: PendingWrite, reply: Reply | undefined, error?: unknown) => void;

  constructor(
    command: Command,
    bytes: number,
    receiver: WriteReceiver,
    options: RequestOptions,
    sinceMs: number,
    tried: (write: PendingWrite, reply: Reply | undefined, error?: unknown) => void,
  ) {
    this.command = command;
    this.bytes = bytes;
    this.receiver = receiver;
    this.options = options;
    this.sinceMs = sinceMs;
    this.#tried = tried;
  }

  resolve(reply: Reply): void {
    this.#tried(this, reply);
  }

  reject(error: unknown): void {
    this.#tried(this, undefined, error);
  }
}

/** A session may have been opened without use, which does no harm. The write itself has not been sent. */
function nothingSent(error: unknown): never {
  if (error instanceof DcacheError && error.code === 'unknown-outcome')
    throw new NotAppendedError(`no session was opened: ${error.message}`, { cause: error });
  throw error;
}

function unknownOutcome(cause: Error): DcacheError {
  return new DcacheError(
    'unknown-outcome',
    `the leader was lost while the write was under way, and no other answered in time (${cause.message})`,
    { cause },
  );
}
