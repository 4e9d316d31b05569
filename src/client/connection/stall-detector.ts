import { type Clock, realTimers } from '#base';

/** A server's counters at one moment. */
export interface Activity {
  /** Whether a call or a watch is waiting for the server. */
  readonly isWaiting: boolean;
  /** The time that the oldest waiting request may need to reach the server. */
  readonly uploadMs: number;
  /** How long the last reply took. */
  readonly replyMs: number;
  /** The number of replies. */
  readonly replies: number;
  /** The number of replies that show that the waiting calls can complete too. */
  readonly progress: number;
  readonly receivedBytes: number;
}

/** `ok`: the server has read through its leader. `rejected`: it replied, but did not try. */
export type ProbeResult = 'ok' | 'rejected' | 'failed';

export interface WatchedServer {
  activity(): Activity;
  /** Sends a read without data, which needs a leader and an up-to-date replica. Never rejects. */
  probe(): Promise<ProbeResult>;
  /** Avoids the server, and ends the attempts on it that can be repeated elsewhere. */
  moveCalls(): void;
}

const checkIntervalMs = 50;
/** The range of the number of checks without progress after which a server is probed. */
const minPatience = 2;
const maxPatience = 16;
/** After another server has replied to its probe, the suspect has its patience again, but at most this many checks. */
const maxGraceChecks = 6;
/** The probe of an overloaded server is queued, so it also gets twice the time of the last reply, up to this limit. */
const maxQueueMs = 1_000;
/** A server's patience is halved after this many replies without a probe. */
const repliesToRelax = 100;
/** A message that arrives at this rate counts as progress. */
const minReceivedBytesPerCheck = 1_000;

/** The probes of a silent server and of others. */
interface Comparison {
  /** The checks until another server replied. */
  checksWaited: number;
  /** The checks since another server replied, or undefined until then. */
  checksBehind: number | undefined;
}

interface State {
  previous: Activity;
  silentChecks: number;
  patience: number;
  /** The number of replies when `patience` last changed. */
  repliesAtChange: number;
  comparison: Comparison | undefined;
  /** `checksWaited` of the previous comparison, limited to the fastest reply seen since then. */
  lastChecksWaited: number;
}

/**
 * Moves calls away from a server that is silent or stuck. If no waiting call makes progress, it probes that server and
 * others. The calls move only if another server replies and this one does not. A fault that all servers share, a slow
 * link or an overload therefore costs a few probes, but repeats no call
 * (docs/design/protocols.md#a-server-that-stalls).
 *
 * Time is counted in checks, so that a pause of this process counts as one. No timer runs while no call is waiting.
 */
export class StallDetector<Server extends WatchedServer> {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #alternativesTo: (server: Server) => readonly Server[];
  readonly #onMove: () => void;
  readonly #states = new WeakMap<Server, State>();
  readonly #watched = new Set<Server>();
  #isRunning = false;

  /** `alternativesTo` returns the servers to compare with. `onMove` is called after calls have moved. */
  constructor(clock: Pick<Clock, 'after'>, alternativesTo: (server: Server) => readonly Server[], onMove: () => void) {
    this.#clock = clock;
    this.#alternativesTo = alternativesTo;
    this.#onMove = onMove;
  }

  /** Call this when something begins to wait for a server. */
  watch(server: Server): void {
    this.#watched.add(server);
    if (!this.#isRunning) this.#scheduleCheck();
  }

  /** Reports how long an avoided server needed for a probe, so that a distant server is not avoided again. */
  onRecovery(server: Server, probeMs: number): void {
    const state = this.#stateOf(server);
    this.#setPatience(state, Math.max(state.patience, Math.ceil(probeMs / checkIntervalMs)));
  }

  #scheduleCheck(): void {
    this.#isRunning = true;
    // After a pause of this process, timers run before the replies are read from the sockets.
    this.#clock.after(checkIntervalMs, () =>
      realTimers.setImmediate(() => {
        for (const server of this.#watched) this.#check(server, this.#stateOf(server));
        if (this.#watched.size > 0) this.#scheduleCheck();
        else this.#isRunning = false;
      }),
    );
  }

  #stateOf(server: Server): State {
    let state = this.#states.get(server);
    if (!state) {
      const previous = server.activity();
      state = {
        previous,
        silentChecks: 0,
        patience: minPatience,
        repliesAtChange: 0,
        comparison: undefined,
        lastChecksWaited: 0,
      };
      this.#states.set(server, state);
    }
    return state;
  }

  #check(server: Server, state: State): void {
    const { previous, comparison } = state;
    const activity = server.activity();
    state.previous = activity;
    if (!activity.isWaiting) this.#watched.delete(server);
    if (!activity.isWaiting || hasProgressed(previous, activity)) {
      if (comparison) this.#acquit(state);
      else if (activity.replies - state.repliesAtChange >= repliesToRelax)
        this.#setPatience(state, state.patience >> 1);
      state.silentChecks = 0;
      // A faster reply shows that the shared delay is over, so it must not be subtracted from a later queue.
      state.lastChecksWaited = Math.min(state.lastChecksWaited, Math.floor(activity.replyMs / checkIntervalMs));
    } else if (!comparison) {
      if (++state.silentChecks >= state.patience + Math.floor(activity.uploadMs / checkIntervalMs))
        this.#compare(server, state);
    } else if (comparison.checksBehind === undefined) comparison.checksWaited++;
    else {
      // If the other servers were also slow last time, as in an election, that part of the last reply was not a queue.
      const sharedMs = Math.max(0, state.lastChecksWaited - comparison.checksWaited) * checkIntervalMs;
      const queueMs = Math.min(2 * Math.max(0, activity.replyMs - sharedMs), maxQueueMs);
      const queueChecks = Math.floor(queueMs / checkIntervalMs);
      if (++comparison.checksBehind <= Math.min(state.patience, maxGraceChecks) + queueChecks) return;
      this.#endComparison(state);
      server.moveCalls();
      this.#onMove();
    }
  }

  #compare(server: Server, state: State): void {
    const others = this.#alternativesTo(server);
    state.silentChecks = 0;
    if (others.length === 0) return;
    const comparison: Comparison = { checksWaited: 0, checksBehind: undefined };
    state.comparison = comparison;
    void server.probe().then((result) => {
      if (result !== 'failed' && state.comparison === comparison) this.#acquit(state);
    });
    const probes = others.map(async (other) => {
      if ((await other.probe()) === 'ok') comparison.checksBehind ??= 0;
    });
    void Promise.all(probes).then(() => {
      // No other server is any better at present, so try again later.
      if (comparison.checksBehind === undefined && state.comparison === comparison) this.#acquit(state);
    });
  }

  /** Ends a comparison that has found no fault, and waits longer before the next one. */
  #acquit(state: State): void {
    this.#endComparison(state);
    this.#setPatience(state, 2 * state.patience);
  }

  #endComparison(state: State): void {
    state.lastChecksWaited = state.comparison!.checksWaited;
    state.comparison = undefined;
    state.silentChecks = 0;
  }

  #setPatience(state: State, checks: number): void {
    state.patience = Math.min(maxPatience, Math.max(minPatience, checks));
    state.repliesAtChange = state.previous.replies;
  }
}

function hasProgressed(before: Activity, after: Activity): boolean {
  if (after.progress !== before.progress) return true;
  // Bytes without a complete reply are a large message in transit.
  return after.replies === before.replies && after.receivedBytes - before.receivedBytes >= minReceivedBytesPerCheck;
}
