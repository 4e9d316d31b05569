import { type Caller, hostLimits } from '#base';
import {
  type Command,
  type CommandHandler,
  commandBytes,
  DcacheError,
  type Found,
  isUnknownOutcome,
  NotAppendedError,
  promisifyWrite,
  type ReadOptions,
  type Reply,
  ReplyType,
  type RequestOptions,
  type RequestWait,
  type RequestWaitOptions,
  type ServerInfo,
  type ServingMonitor,
  type SessionStamp,
  takesSession,
  type WaitingWrite,
  type WriteReceiver,
} from '#protocol/commands';
import type { Forwarder } from '../cluster/peers/forwarder.ts';
import { NodeSession } from '../cluster/peers/node-session.ts';
import type { FeatureGate } from '../log/feature-gate.ts';
import type { WriteBatcher } from '../log/write-batcher.ts';
import type { AbandonedWrites } from '../serving/abandoned-writes.ts';
import { ValueReader } from '../serving/value-reader.ts';
import { isMember, ReplicaReader, type ReplicaView } from './replica-reader.ts';
import { WriteObservers } from './write-observers.ts';
import { WriteWindow } from './write-window.ts';

export interface RouterOptions extends ReplicaView, RequestWaitOptions {
  readonly serving: ServingMonitor;
  readonly writeBatcher: Pick<WriteBatcher, 'add'>;
  readonly forwarder: Forwarder;
  readonly abandonedWrites?: Pick<AbandonedWrites, 'screen' | 'holdInput'>;
  readonly gate?: Pick<FeatureGate, 'refusalOf'>;
  /** Maximum total size of this node's pending writes, in bytes. Above it, writes fail with `busy`. Default 256 MiB. */
  readonly maxInFlightBytes?: number;
}

/** The approximate memory overhead of a pending write, excluding its key and value. */
const writeOverheadBytes = 1_024;
/**
 * Above this many pending writes, a client may not start overlapping its writes, that is, sending one before the
 * previous one has completed. A node's session has room for only 4,000 writes.
 */
const maxOverlappingWrites = 500;
/**
 * How many bytes of writes this node sends at a time. Further writes wait. The size keeps five nodes within the
 * leader's limit for uncommitted entries.
 */
const windowBytes = 12 * 1_048_576;

/**
 * Decides which node handles a request. The leader proposes writes, and a follower forwards them. Reads wait for the
 * barrier of their consistency level and then use the local store.
 *
 * A request waits for a leader until it times out, because elections are shorter than most client timeouts. A write is
 * retried only if it is definitely not in the log, or if its session prevents it from being applied twice.
 *
 * A session stamp identifies a write by session ID and sequence number. A write's receiver may have an `observe`
 * callback, which runs while this node applies the write. The receiver may also have an `order`, whose `after` is the
 * stamp of a write that must be applied first.
 *
 * The router also limits this node's pending writes, and lists the cluster's members for clients.
 */
export class Router implements CommandHandler {
  readonly reader: ReplicaReader;
  readonly #context: RouterOptions;
  readonly values: ValueReader;
  readonly #session: NodeSession;
  readonly #wait: RequestWait;
  readonly #maxInFlightBytes: number;
  readonly #observers: WriteObservers;
  readonly #window = new WriteWindow<PendingWrite>(windowBytes, (write) => this.#attempt(write));
  #inFlightBytes = 0;
  #inFlightWrites = 0;

  constructor(context: RouterOptions) {
    this.#context = context;
    this.#session = new NodeSession(context.clock);
    this.#wait = context.serving.createRequestWait(context);
    this.reader = new ReplicaReader(context, this.#wait, (command, options) => this.write(command, options));
    // Only HTTP and gRPC clients read whole values.
    this.values = new ValueReader(
      (options, read) => this.reader.readStore(options, read, /* failsFast */ true),
      context.stateMachine,
    );
    this.#observers = new WriteObservers(context.stateMachine);
    this.#maxInFlightBytes = context.maxInFlightBytes ?? hostLimits().queues.inFlightBytes;
  }

  write(command: Command, options?: RequestOptions): Promise<Reply> {
    return promisifyWrite((receiver) => this.submit(command, receiver, options));
  }

  /** Resolves when a request that has waited since `sinceMs` should try again. Rejects when it has waited too long. */
  waitForLeader(sinceMs: number, caller?: Caller): Promise<void> {
    return this.#wait.beforeRetry(this.#wait.deadlineOf({ caller }, sinceMs));
  }

  /** Whether any writes are pending. */
  get isWriting(): boolean {
    return this.#inFlightBytes > 0;
  }

  /** The total size of the pending writes. */
  get inFlightBytes(): number {
    return this.#inFlightBytes;
  }

  /** See `AbandonedWrites.screen`. */
  screen(caller: Caller | undefined, submittedAtMs: number): Promise<void> | undefined {
    return this.#context.abandonedWrites?.screen(caller, submittedAtMs);
  }

  /** See `AbandonedWrites.holdInput`. */
  holdInput(caller: Caller): Promise<void> | undefined {
    return this.#context.abandonedWrites?.holdInput(caller);
  }

  /** Like `write`, without a promise. */
  submit(command: Command, receiver: WriteReceiver, options: RequestOptions = noOptions): void {
    const bytes = commandBytes(command);
    const inFlightBytes = this.#inFlightBytes + bytes + writeOverheadBytes;
    // Accept an oversized write when no others are pending, or it could never succeed.
    if (this.#inFlightBytes > 0 && inFlightBytes > this.#maxInFlightBytes) {
      receiver.reject(
        new DcacheError('busy', `too many writes are in flight (${inFlightBytes} bytes); try again in a moment`),
      );
      return;
    }
    this.#inFlightBytes = inFlightBytes;
    this.#inFlightWrites++;
    const clientStamp = observedStamp(command, receiver);
    if (clientStamp) this.#observers.add(clientStamp, receiver.observe!);
    this.#window.add(
      new PendingWrite(command, bytes, receiver, options, this.#context.clock.monotonicMs(), this.#onAttemptDone),
    );
  }

  /**
   * Makes one attempt to send a write to the leader. A forwarded write gets a session stamp, so that it cannot be
   * applied twice. The stamp also identifies the write to its observer and to the client's next write.
   */
  #attempt(write: PendingWrite): void {
    const { log } = this.#context;
    const { command, receiver } = write;
    const leader = log.leader();
    if (leader === noLeader) return this.#retry(write);
    const screening = this.screen(write.options.caller, write.options.sinceMs ?? write.sinceMs);
    if (screening) {
      screening.then(
        () => this.#attempt(write),
        (error: Error) => void this.#drop(write, error),
      );
      return;
    }
    const needsStamp = leader !== log.id || receiver.observe || receiver.order?.after || this.#allowsOverlap(receiver);
    if (!needsStamp || write.session || !takesSession(command) || command.session) return this.#send(leader, write);
    const stamp = this.#session.nextStamp(receiver.order?.after);
    if (stamp) return this.#send(leader, this.#assignStamp(write, stamp));
    // No stamp is available yet. A write that depends on an earlier one goes back to the client; any other waits for
    // the session.
    if (receiver.order?.after) return this.#retry(write);
    const openSession = (command: Command): Promise<Reply> =>
      promisifyWrite((openReceiver) =>
        this.#send(log.leader(), { command, bytes: commandBytes(command), ...openReceiver }),
      ).catch(rethrowAsNotAppended);
    this.#session.acquireStamp(openSession).then(
      (firstStamp) => this.#attempt(this.#assignStamp(write, firstStamp)),
      (error: unknown) => write.reject(error),
    );
  }

  /** Fails an abandoned write, unless an earlier attempt was applied, on which its client's next commands may depend. */
  async #drop(write: PendingWrite, error: Error): Promise<void> {
    const { session } = write;
    if (!write.mayBeApplied || !session) return this.#settle(write, undefined, error);
    await this.reader.catchUp(session).catch(() => {});
    // Sending an applied write again only fetches its reply.
    if (this.#context.stateMachine.hasPassed(session)) this.#send(this.#context.log.leader(), write);
    else this.#settle(write, undefined, unknownOutcomeError(error));
  }

  #send(leader: number, write: WaitingWrite): void {
    const { log, writeBatcher, forwarder, gate } = this.#context;
    if (leader === log.id) return writeBatcher.add(write);
    if (leader === noLeader) return write.reject(new NotAppendedError('no leader is known'));
    const refusal = gate?.refusalOf(leader, write.command);
    if (refusal) write.reject(refusal);
    else forwarder.add(leader, write);
  }

  #assignStamp(write: PendingWrite, stamp: SessionStamp): PendingWrite {
    const { observe, order } = write.receiver;
    write.session = stamp;
    if (observe) this.#observers.add(stamp, observe);
    if (order && this.#allowsOverlap(write.receiver)) order.stamp = stamp;
    return write;
  }

  /**
   * Whether to give the client this write's stamp, so that its next write can overlap. A client that holds an earlier
   * stamp always gets the new stamp, because its reads depend on it.
   */
  #allowsOverlap({ order }: WriteReceiver): boolean {
    if (!order) return false;
    if (order.stamp) return true;
    return this.#inFlightWrites <= maxOverlappingWrites;
  }

  /** Releases a write's session stamp. The write must not be sent with that stamp again. */
  #releaseStamp(write: PendingWrite): void {
    const { session, receiver } = write;
    if (!session) return;
    write.session = undefined;
    this.#session.releaseStamp(session);
    if (receiver.observe) this.#observers.delete(session, receiver.observe);
  }

  /** Settles or retries a write, depending on the result of its latest attempt. */
  readonly #onAttemptDone = (write: PendingWrite, reply: Reply | undefined, error?: unknown): void => {
    const { session } = write;
    if (!reply) return this.#onAttemptFailed(write, error);
    if (!session) {
      // This node assigned no stamp, but an observed batch may carry a stamp from the client's own session.
      const clientStamp = reply.results ? observedStamp(write.command, write.receiver) : undefined;
      return this.#settleObserved(write, reply, clientStamp);
    }
    if (reply.type === ReplyType.outOfOrder) return this.#settle(write, undefined, outOfOrderError());
    if (reply.type === ReplyType.sessionExpired) {
      this.#session.discardExpired(session);
      // If the write was sent only once, an expired session proves that it was not applied. It can start again.
      if (!write.mayBeApplied) return this.#onAttemptFailed(write, new NotAppendedError("this node's session expired"));
      // Report an error, because a protocol could mistake this reply for a write that had no effect.
      return this.#settle(write, undefined, new DcacheError('unknown-outcome', 'the response was lost'));
    }
    this.#settleObserved(write, reply, write.receiver.observe ? session : undefined);
  };

  /**
   * Settles a write. If `stamp` is given, first waits until this node has applied the write and run its observer,
   * because a follower can receive the reply earlier.
   */
  #settleObserved(write: PendingWrite, reply: Reply, stamp: SessionStamp | undefined): void {
    if (!stamp || this.#context.stateMachine.hasPassed(stamp)) return this.#settle(write, reply);
    const settle = (): void => this.#settle(write, reply);
    Promise.race([this.#observers.waitUntilApplied(stamp), this.reader.catchUp(stamp)]).then(settle, settle);
  }

  #onAttemptFailed(write: PendingWrite, error: unknown): void {
    // Once a reply is lost, a later rejection does not prove that the write had no effect. Only the session can tell.
    write.mayBeApplied ||=
      write.session !== undefined && error instanceof DcacheError && error.code === 'unknown-outcome';
    if (write.mayBeApplied || error instanceof NotAppendedError) this.#retry(write, error as Error);
    else this.#settle(write, undefined, error);
  }

  /**
   * Schedules the next attempt for when it may succeed. Fails the write instead if its time runs out, or if it must
   * follow an earlier write and is known not to be applied. `failure` is the previous attempt's error.
   */
  #retry(write: PendingWrite, failure?: Error): void {
    const { mayBeApplied, receiver } = write;
    // The preceding write may get a new stamp, so the client must wait for that write and then resend this one.
    if (!mayBeApplied && receiver.order?.after) return this.#settle(write, undefined, outOfOrderError());
    if (!mayBeApplied) this.#releaseStamp(write);
    const deadline = this.#wait.deadlineOf(write.options, write.sinceMs);
    const isLate = this.#context.clock.monotonicMs() >= deadline.untilMs;
    this.#wait.beforeRetry(deadline).then(
      () => this.#attempt(write),
      (error: Error) => {
        // If the previous attempt used up all the time, its error explains more than the timeout does.
        const cause = isLate && failure ? failure : error;
        this.#settle(write, undefined, mayBeApplied ? unknownOutcomeError(cause) : error);
      },
    );
  }

  /** Releases a write's resources. Its receiver gets `reply`, or `error` if there is no reply. */
  #settle(write: PendingWrite, reply: Reply | undefined, error?: unknown): void {
    this.#inFlightBytes -= write.bytes + writeOverheadBytes;
    this.#inFlightWrites--;
    const clientStamp = observedStamp(write.command, write.receiver);
    if (clientStamp) this.#observers.delete(clientStamp, write.receiver.observe!);
    this.#releaseStamp(write);
    this.#window.end(write);
    if (reply) write.receiver.resolve(reply);
    else write.receiver.reject(error);
  }

  read(key: Uint8Array, options?: ReadOptions): Promise<Found | undefined> {
    return this.values.read(key, options);
  }

  readMany(keys: readonly Uint8Array[], options?: ReadOptions): Promise<readonly (Found | undefined)[]> {
    return this.values.readMany(keys, options);
  }

  /**
   * Whether this node knows either all members or none. A joining node knows only some of them until it has applied the
   * entry that makes it a member.
   */
  knowsMembers(): boolean {
    const status = this.#context.log.status();
    return isMember(status) || status.confState.voters.length === 0;
  }

  servers(): readonly ServerInfo[] {
    const { log, stateMachine } = this.#context;
    const { confState } = log.status();
    const leader = log.leader();
    const describe = (id: number, voteStatus: ServerInfo['voteStatus']): ServerInfo => {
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
      ...confState.voters.map((id) => describe(id, 'Voter')),
      ...confState.learners.map((id) => describe(id, 'Nonvoter')),
    ].sort((a, b) => compareNames(a.id, b.id));
  }
}

const noOptions: RequestOptions = {};
/** The result of `log.leader()` while no leader is known. */
const noLeader = 0;

/** Returns the session stamp of an observed write if the client supplied one, as in a gRPC batch. */
function observedStamp(command: Command, { observe }: WriteReceiver): SessionStamp | undefined {
  return observe && takesSession(command) ? command.session : undefined;
}

/** The state of a write from submission until its receiver gets the result. */
class PendingWrite implements WaitingWrite {
  readonly command: Command;
  readonly bytes: number;
  readonly receiver: WriteReceiver;
  readonly options: RequestOptions;
  /** The monotonic time at which the write was submitted. */
  readonly sinceMs: number;
  /** The stamp (session ID and sequence number) that this node assigned to the write, if any. */
  session: SessionStamp | undefined = undefined;
  /** Whether the reply to an attempt with this stamp was lost. */
  mayBeApplied = false;
  readonly #onAttemptDone: (write: PendingWrite, reply: Reply | undefined, error?: unknown) => void;

  constructor(
    command: Command,
    bytes: number,
    receiver: WriteReceiver,
    options: RequestOptions,
    sinceMs: number,
    onAttemptDone: (write: PendingWrite, reply: Reply | undefined, error?: unknown) => void,
  ) {
    this.command = command;
    this.bytes = bytes;
    this.receiver = receiver;
    this.options = options;
    this.sinceMs = sinceMs;
    this.#onAttemptDone = onAttemptDone;
  }

  resolve(reply: Reply): void {
    this.#onAttemptDone(this, reply);
  }

  reject(error: unknown): void {
    this.#onAttemptDone(this, undefined, error);
  }
}

/**
 * Rethrows an error from opening a session. An unknown outcome becomes retryable, because the write itself has not been
 * sent and an unused session is harmless.
 */
function rethrowAsNotAppended(error: unknown): never {
  if (error instanceof DcacheError && error.code === 'unknown-outcome')
    throw new NotAppendedError(`failed to open a session: ${error.message}`, { cause: error });
  throw error;
}

function compareNames(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

function outOfOrderError(): NotAppendedError {
  return new NotAppendedError('the preceding write has not been applied');
}

function unknownOutcomeError(cause: Error): DcacheError {
  const statesOutcome = cause instanceof DcacheError && isUnknownOutcome(cause.code);
  // Omit a rejection's message. It says that nothing was done, which is true only of the last attempt.
  const detail = cause instanceof DcacheError && !statesOutcome ? `last attempt: ${cause.code}` : cause.message;
  return new DcacheError(
    'unknown-outcome',
    `the leader was lost during the write, and no new leader responded in time (${detail})`,
    { cause, statesOutcome },
  );
}
