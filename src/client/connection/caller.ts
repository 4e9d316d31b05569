import { setMaxListeners } from 'node:events';
import { assert, type Clock, pause, realClock, realTimers } from '#base';
import { cacheService, cacheServiceV1, type GrpcMethod, grpcEmpty, type ServerInfo } from '#protocol';
import { ClientError, type Failure, toBatchFailure } from '../errors/errors.ts';
import { type CallKind, finalError, isMutation, isOutcomeUncertain } from '../errors/final-error.ts';
import { noLeaderError, noServerError } from '../errors/unavailable.ts';
import type { ResolvedOptions } from '../options/options.ts';
import { type CallLimit, stopReason, type TracedOptions } from './call-limit.ts';
import { AttemptError, type AttemptOptions, cancellationError, Link, type MovedAttempt } from './link.ts';
import { createSharedController, OutageDetector } from './outage.ts';
import { decideRetry, type FirstContact, firstContactMs, type RetryAction } from './retry-rule.ts';
import { sessionExpired } from './session.ts';
import { StallDetector } from './stall-detector.ts';
import { type Target, Topology } from './topology.ts';

/** The initial and maximum backoff after all servers have been tried. */
const initialBackoffMs = 25;
const maxBackoffMs = 1_000;
/** The maximum backoff until a server has responded. It is short, so that several rounds fit into `firstContactMs`. */
const maxFirstContactBackoffMs = firstContactMs / 5;
/** The connection timeout used when there are other servers left to try. */
const connectTimeoutMs = 1_000;
/**
 * How long to wait for the address that a member announces, before falling back to a seed (a configured address) that
 * leads to the same member. The announced address is preferred, because the seed may be a load balancer.
 */
const announcedAddressTimeoutMs = 200;
/** Timeout for fetching the server list. */
const refreshTimeoutMs = 2_000;
/** How long a call waits past its deadline for an error that is more specific than a timeout. */
const reasonGraceMs = 500;
/** The refresh interval of the server list while the leader is unknown or unreachable, and its calls go elsewhere. */
const leaderlessRefreshMs = 500;

/** Like the system clock, but keeps the process alive while a call is waiting. */
const keepAliveClock: Pick<Clock, 'after'> = {
  after(delayMs, run) {
    const timer = realTimers.setTimeout(run, delayMs);
    return () => realTimers.clearTimeout(timer);
  },
};

interface CallHooks<Response> {
  /** Receives each attempt that was moved away from its server, and must cancel it when it is no longer needed. */
  readonly onMoved?: ((attempt: MovedAttempt<Response>) => void) | undefined;
  /** Called after the first attempt that may have been applied. Returns the limit for the retries. */
  readonly onDoubt?: () => CallLimit;
  /** Called with the link to the server that responded. */
  readonly onReply?: (link: Link) => void;
}

const noLinks: ReadonlySet<Link> = new Set();
const noHooks = {};

/**
 * Tries a call on one server after another, until it succeeds, fails permanently or times out. It also computes the
 * limits of calls, keeps the server list up to date, and finds a responsive server for streams, which it cannot retry.
 */
export class Caller {
  readonly #options: ResolvedOptions;
  readonly #topology: Topology;
  readonly #closing = createSharedController();
  readonly #outages: OutageDetector;
  #refreshing: Promise<void> | undefined;
  #refreshedAtMs = Number.NEGATIVE_INFINITY;
  /** Builds the error for a write whose session could not be opened. Set after a failed attempt to open one. */
  #createSessionError: (() => ClientError) | undefined;
  /** Whether any server has ever responded. */
  #hasReachedServer = false;
  /** For how long a write that may have been applied can be repeated. Only servers with an engine limit this. */
  repeatWindowMs: number = Number.POSITIVE_INFINITY;

  constructor(options: ResolvedOptions) {
    this.#options = options;
    const stalls = new StallDetector<Link>(
      realClock,
      (link) => (this.isClosed ? [] : this.#topology.alternativesTo(link)),
      // The stalled server may have been the leader.
      () => void this.refresh(),
    );
    this.#topology = new Topology({
      seeds: options.addresses,
      discover: options.discover,
      makeLink: (address) => new Link(address, options, stalls),
      start: Math.floor(Math.random() * 1_000_000),
    });
    this.#outages = new OutageDetector(this.#topology, this.closing);
  }

  /** Aborted when the client is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  get hasReachedServer(): boolean {
    return this.#hasReachedServer;
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  /**
   * Sends a call, retrying as `callKind` allows. Returns `sessionExpired` if a write's session expired before the write
   * was applied. Rejects with a `ClientError`.
   */
  async call<Request, Response>(
    method: GrpcMethod<Request, Response>,
    request: Request,
    target: Target,
    callKind: CallKind,
    firstLimit: CallLimit,
    { onDoubt, onReply, onMoved }: CallHooks<Response> = noHooks,
  ): Promise<Response | typeof sessionExpired> {
    let limit = firstLimit;
    let triedLinks = noLinks;
    /** The last failure of each server that could not be reached. */
    let connectFailures: Map<Link, Failure> | undefined;
    let isLeaderless = false;
    let mayBeApplied = false;
    let hasMoved = false;
    let backoffMs = initialBackoffMs;
    const startMs = realClock.monotonicMs();
    const stopError = stopReason(limit, this.closing);
    if (stopError) throw stopError;
    // A `prepare` call precedes a write, for example to open its session. `waitForSession` reports its last failure.
    if (callKind === 'prepare') this.#createSessionError = undefined;
    for (let attemptStartMs = startMs; ; attemptStartMs = realClock.monotonicMs()) {
      const link = this.#pick(target, triedLinks, attemptStartMs);
      const { moving } = link;
      let failure: Failure;
      try {
        const response = await this.#send(link, method, request, callKind, limit, triedLinks, attemptStartMs, {
          hasMoved,
          onMoved,
        });
        this.#hasReachedServer = true;
        this.#outages.onReply();
        onReply?.(link);
        return response;
      } catch (error) {
        if (!(error instanceof AttemptError)) throw error;
        failure = error.failure;
      }
      if (method.path === cacheServiceV1.batch.path) failure = toBatchFailure(failure, link.address);
      triedLinks = new Set(triedLinks).add(link);
      hasMoved ||= moving.aborted;
      // Time spent failing to connect says nothing about how long another server will take to respond.
      const attemptMs = failure.isUnreached ? 0 : realClock.monotonicMs() - attemptStartMs;
      // An error response also proves that a server was reached, but a cancelled attempt proves nothing.
      if (!limit.signal?.aborted && !this.isClosed) this.#hasReachedServer ||= !failure.isUnreached;
      connectFailures ??= new Map();
      if (failure.isUnreached) connectFailures.set(link, failure);
      if (failure.isLinkDown) this.#outages.onLinkDown();
      isLeaderless ||= failure.error.reason === 'no-leader';
      if (callKind === 'stamped' && !mayBeApplied && isOutcomeUncertain(failure)) {
        limit = onDoubt?.() ?? limit;
        const deadlineMs = Math.min(limit.deadlineMs, attemptStartMs + this.repeatWindowMs);
        limit = { ...limit, deadlineMs, isRepeat: true };
      }
      mayBeApplied ||= isOutcomeUncertain(failure);
      const toError = (): ClientError => this.#toFinalError(failure, link, callKind, mayBeApplied, isLeaderless, limit);
      if (callKind === 'prepare') this.#createSessionError = toError;
      const firstContact = this.#firstContactProgress(triedLinks, connectFailures, startMs);
      const decide = (): RetryAction => {
        const isStopped = stopReason(limit, this.closing) !== undefined;
        const leftMs = limit.deadlineMs - realClock.monotonicMs();
        return decideRetry({ callKind, failure, mayBeApplied, isStopped, leftMs, attemptMs, firstContact });
      };
      // Find the new leader before the next attempt, within the timeout of this call.
      if (failure.error.code === 'not-leader') {
        await this.#awaitWithinLimit(this.refresh(), limit);
        await this.#verifyLeaderLink(limit);
      }
      let action = decide();
      if (action === 'retry' && failure.isLinkDown) void this.refresh();
      // Every server has failed. Back off before the next round, and decide again because time has passed.
      if (action === 'retry' && !this.#topology.hasUntried(triedLinks)) {
        triedLinks = noLinks;
        const pauseMs = Math.min(backoffMs * (0.5 + Math.random()), limit.deadlineMs - realClock.monotonicMs());
        await this.#pause(pauseMs, limit.signal, limit.outage);
        backoffMs = Math.min(this.#hasReachedServer ? maxBackoffMs : maxFirstContactBackoffMs, backoffMs * 2);
        action = decide();
      }
      if (action === 'new-session') return sessionExpired;
      if (action === 'no-server') throw noServerError(this.#options.addresses, [...connectFailures.values()], failure);
      if (action === 'fail') throw toError();
    }
  }

  /** Makes one attempt. Rejects with an `AttemptError`. */
  #send<Request, Response>(
    link: Link,
    method: GrpcMethod<Request, Response>,
    request: Request,
    callKind: CallKind,
    limit: CallLimit,
    triedLinks: ReadonlySet<Link>,
    nowMs: number,
    moves: Pick<AttemptOptions<Response>, 'hasMoved' | 'onMoved'>,
  ): Promise<Response> {
    const deadlineMs = Math.min(limit.deadlineMs, nowMs + this.#options.attemptTimeoutMs);
    // Limit the time spent connecting, so that an unresponsive server leaves time to try others or detect an outage.
    const mayUseFullTimeout =
      link.isConnected || (!limit.outage && !this.#topology.hasUntried(new Set(triedLinks).add(link)));
    const connectByMs = mayUseFullTimeout ? undefined : nowMs + Math.min(connectTimeoutMs, (deadlineMs - nowMs) / 2);
    const { signal, span, needsLeader, isRepeat } = limit;
    const isMovable = callKind !== 'once';
    const isWrite = isMutation(callKind);
    const reply = link.call(method, request, {
      deadlineMs,
      signal,
      connectByMs,
      span,
      isMovable,
      needsLeader,
      isWrite,
      hasMoved: moves.hasMoved,
      onMoved: moves.onMoved,
      isRepeat,
    });
    return limit.outage && link.isConnected ? this.#outages.watch(reply) : reply;
  }

  /**
   * Describes a call's progress for `decideRetry`. Undefined once any server has responded, or the client is closed.
   */
  #firstContactProgress(
    triedLinks: ReadonlySet<Link>,
    connectFailures: ReadonlyMap<Link, Failure>,
    startMs: number,
  ): FirstContact | undefined {
    if (this.#hasReachedServer || this.isClosed) return undefined;
    return {
      elapsedMs: realClock.monotonicMs() - startMs,
      hasTriedAll: !this.#topology.hasUntried(triedLinks),
      isMisconfigured: !this.#topology.hasUntried(new Set(connectFailures.keys())) && areAllPermanent(connectFailures),
    };
  }

  /** Builds the error to report for a call whose last attempt failed with `failure`. */
  #toFinalError(
    failure: Failure,
    link: Link,
    callKind: CallKind,
    mayBeApplied: boolean,
    isLeaderless: boolean,
    limit: CallLimit,
  ): ClientError {
    const stopError = stopReason(limit, this.closing);
    const ranOutOfTime = failure.kind !== 'final' && !stopError;
    const isInDoubt = mayBeApplied && isMutation(callKind);
    if (ranOutOfTime && !isInDoubt && limit.needsLeader && (isLeaderless || this.#isLeaderless))
      return this.#noLeaderError(failure.error);
    const reported =
      stopError && failure.kind !== 'final' ? { ...failure, error: stopError, stated: undefined } : failure;
    return finalError(reported, callKind, mayBeApplied, link.address);
  }

  /**
   * Computes the limit for a call that starts now: its deadline and the signals that can stop it. Omitted options get
   * the client's defaults. Also disables the listener leak warning on the caller's signal.
   */
  limit(options: TracedOptions, needsLeader: boolean): CallLimit {
    const { signal, span, timeoutMs = this.#options.timeoutMs, waitForReady = this.#options.waitForReady } = options;
    // Thousands of calls may share one signal, so disable the listener leak warning.
    if (signal) setMaxListeners(0, signal);
    const outage = waitForReady ? undefined : this.#outages.signal();
    return { deadlineMs: realClock.monotonicMs() + timeoutMs, timeoutMs, signal, needsLeader, outage, span };
  }

  /**
   * Waits for `promise`, which is opening a session, and rejects if the call's limit is reached first.
   * `openingDeadlineMs` is the promise's own deadline.
   */
  async waitForSession(promise: Promise<void>, limit: CallLimit, openingDeadlineMs: number): Promise<void> {
    const timerController = new AbortController();
    const signals = [limit.signal, limit.outage, timerController.signal];
    const timeout = this.#pause(limit.deadlineMs - realClock.monotonicMs(), ...signals).then(async () => {
      // If the two deadlines coincide, wait a little longer: the promise is about to reject with a more useful error.
      if (openingDeadlineMs - limit.deadlineMs < 1) await this.#pause(reasonGraceMs, ...signals);
      if (timerController.signal.aborted) return;
      const stopError = stopReason(limit, this.closing);
      if (stopError) throw stopError;
      if (this.#isLeaderless) throw this.#noLeaderError();
      if (this.#createSessionError) throw this.#createSessionError();
      const addresses = this.#options.addresses.join(', ');
      throw new ClientError('unavailable', `${addresses}: no server opened a session in time; nothing was written`, {
        reason: 'no-answer',
      });
    });
    try {
      await Promise.race([promise, timeout]);
    } finally {
      timerController.abort();
    }
  }

  /** Returns the servers of the cluster, as known to any server. */
  async servers(options: TracedOptions): Promise<ServerInfo[]> {
    return (await this.#fetchServers(this.limit(options, /* needsLeader */ false))).servers;
  }

  /** Returns the servers of the cluster, as known to the leader, or to another server if there is no known leader. */
  async leaderServers(limit: CallLimit): Promise<ServerInfo[]> {
    await this.#verifyLeaderLink(limit);
    return (await this.#fetchServers(limit, 'leader')).servers;
  }

  /** Returns a responsive server. Streams need this, because they cannot be retried. */
  async reach(options: TracedOptions): Promise<Link> {
    const limit = this.limit(options, /* needsLeader */ false);
    const { link } = await this.#fetchServers(limit);
    // If the response shows that this server has left the cluster, its link has been closed, so find another.
    return this.#topology.isCurrent(link) ? link : (await this.#fetchServers(limit)).link;
  }

  /** Returns a link to the leader. If it is unreachable, returns another server, which rejects leader-only requests. */
  async reachLeader(options: TracedOptions): Promise<Link> {
    const link = await this.reach(options);
    return (await this.#verifyLeaderLink(this.limit(options, /* needsLeader */ true))) ?? link;
  }

  /** Verifies the leader's address so that calls may use it. Returns its link, or undefined if none is usable. */
  async #verifyLeaderLink(limit: CallLimit): Promise<Link | undefined> {
    const leader = this.#options.discover ? this.#topology.leader : undefined;
    return leader && this.linkTo(leader.rpcAddr, limit).catch(() => undefined);
  }

  /** Waits before the next attempt. */
  pause(limit: CallLimit, ms: number = initialBackoffMs * 2): Promise<void> {
    return this.#pause(Math.min(ms, limit.deadlineMs - realClock.monotonicMs()), limit.signal);
  }

  /**
   * Returns the link to the server at `address`. An address learned through discovery is verified first, and the call
   * rejects if it does not reach this cluster.
   */
  async linkTo(address: string, limit: CallLimit): Promise<Link> {
    const topology = this.#topology;
    const stopError = stopReason(limit, this.closing);
    if (stopError) throw stopError;
    if (topology.mayUse(address)) return topology.link(address);
    const seed = topology.seedOf(address);
    const fault = await this.#awaitWithinLimit(
      topology.check(address),
      limit,
      seed === undefined ? undefined : announcedAddressTimeoutMs,
    );
    if (this.isClosed || limit.signal?.aborted) throw cancellationError(limit.signal);
    if (topology.isVerified(address)) return topology.link(address);
    if (seed !== undefined) return topology.link(seed);
    throw fault ?? new ClientError('unavailable', `${address} is not responding`, { reason: 'no-answer' });
  }

  /**
   * Updates the list of servers. Concurrent calls share one request. Never rejects; after a failure, the old list
   * remains.
   */
  refresh(): Promise<void> {
    if (!this.#options.discover) return Promise.resolve();
    this.#refreshing ??= this.#refreshServers().finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  /** Updates the list of servers from a response. */
  async #updateServers(servers: readonly ServerInfo[], source: Link): Promise<void> {
    if (this.isClosed || servers.length === 0) return;
    this.#refreshedAtMs = realClock.monotonicMs();
    await this.#topology.updateServers(servers, source);
  }

  /** Cancels all calls and closes all connections. */
  close(): void {
    this.#closing.abort();
    this.#topology.close();
  }

  /** Selects the server for an attempt, and refreshes the server list in the background if it is stale. */
  #pick(target: Target, triedLinks: ReadonlySet<Link>, nowMs: number): Link {
    const link = this.#topology.pick(target, triedLinks);
    const ageMs = nowMs - this.#refreshedAtMs;
    const isNotLeaderLink = target === 'leader' && this.#topology.leader?.rpcAddr !== link.address;
    if (ageMs > (isNotLeaderLink ? leaderlessRefreshMs : this.#options.refreshMs)) void this.refresh();
    return link;
  }

  /** Asks one server after another for the server list, until one responds or all have been tried. */
  async #refreshServers(): Promise<void> {
    const triedLinks = new Set<Link>();
    while (!this.isClosed && (triedLinks.size === 0 || this.#topology.hasUntried(triedLinks))) {
      const link = this.#topology.pick('any', triedLinks);
      triedLinks.add(link);
      try {
        const nowMs = realClock.monotonicMs();
        const limit = {
          deadlineMs: nowMs + refreshTimeoutMs,
          connectByMs: nowMs + connectTimeoutMs,
          signal: undefined,
          isMovable: true,
        };
        const response = await link.call(cacheService.getServers, grpcEmpty(), limit);
        this.#hasReachedServer = true;
        await this.#updateServers(toServers(response), link);
        return;
      } catch (error) {
        if (!(error instanceof AttemptError)) throw error;
        if (!this.isClosed) this.#hasReachedServer ||= !error.failure.isUnreached;
      }
    }
  }

  /** Waits for `promise`. Resolves with undefined if the call's limit is reached or `maxMs` elapses first. */
  async #awaitWithinLimit<T>(
    promise: Promise<T>,
    limit: CallLimit,
    maxMs = Number.POSITIVE_INFINITY,
  ): Promise<T | undefined> {
    const timerController = new AbortController();
    const timeout = this.#pause(
      Math.min(maxMs, limit.deadlineMs - realClock.monotonicMs()),
      limit.signal,
      timerController.signal,
    );
    return Promise.race([promise, timeout.then(() => undefined)]).finally(() => timerController.abort());
  }

  /** Requests the server list with retries, and adopts it. Also returns the link to the server that responded. */
  async #fetchServers(
    limit: CallLimit,
    target: Target = 'any',
  ): Promise<{ readonly servers: ServerInfo[]; readonly link: Link }> {
    let link!: Link;
    const onReply = (source: Link): void => {
      link = source;
    };
    const response = await this.call(cacheService.getServers, grpcEmpty(), target, 'read', limit, { onReply });
    assert(response !== sessionExpired, 'a read must not use a session');
    const servers = toServers(response);
    await this.#awaitWithinLimit(this.#updateServers(servers, link), limit);
    return { servers, link };
  }

  /** Whether the last list of servers contained no leader. */
  get #isLeaderless(): boolean {
    const { servers, leader } = this.#topology;
    // Without discovery, the list is not kept up to date.
    return this.#options.discover && servers.length > 0 && leader === undefined;
  }

  #noLeaderError(cause?: ClientError): ClientError {
    return noLeaderError(this.#options.addresses, this.#topology.servers, cause);
  }

  /** Waits until the time has passed, one of the signals aborts, or the client is closed. */
  #pause(ms: number, ...signals: (AbortSignal | undefined)[]): Promise<void> {
    return pause(keepAliveClock, Math.max(0, ms), ...signals, this.#closing.signal);
  }
}

function toServers(response: ReturnType<typeof cacheService.getServers.responseDeserialize>): ServerInfo[] {
  return response.server.map((server) => ({
    id: server.id,
    rpcAddr: server.rpcAddr,
    isLeader: server.isLeader,
    voteStatus: server.voteStatus as ServerInfo['voteStatus'],
  }));
}

function areAllPermanent(failures: ReadonlyMap<Link, Failure>): boolean {
  return [...failures.values()].every((failure) => failure.fault?.isPermanent);
}
