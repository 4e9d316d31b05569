import { type Message, MessageType, makeMessage, noNode, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import type { ResolvedOptions } from '../options.ts';
import type { VotePromise } from '../read/lease.ts';
import { LeaderWork } from './busy.ts';
import { LostLeader } from './lost-leader.ts';
import { BusyAnnouncer } from './own-work.ts';
import { countedTicks, overdueFraction } from './pace.ts';

/** How many election timeouts followers wait for a silent leader whose connection is open. See `countedTicks`. */
const busyLeaderTimeouts = 2;

/**
 * Decides how much of the elapsed time counts towards the core's election timeout. It postpones elections while the
 * leader is busy or a lease relies on this node, and lets followers campaign in turn once the leader is lost.
 */
export class LeaderLiveness {
  readonly lostLeader: LostLeader;
  readonly busyAnnouncer: BusyAnnouncer;
  readonly #core: RawNode;
  readonly #votePromise: VotePromise;
  readonly #options: ResolvedOptions<unknown>;
  readonly #electionTimeoutMs: number;
  readonly #leaderWork: LeaderWork;

  constructor(core: RawNode, votePromise: VotePromise, options: ResolvedOptions<unknown>) {
    this.#core = core;
    this.#votePromise = votePromise;
    this.#options = options;
    this.#electionTimeoutMs = options.electionTicks * options.tickMs;
    this.#leaderWork = new LeaderWork(options.clock, this.#electionTimeoutMs);
    this.lostLeader = new LostLeader(core, options);
    const sendAtOnce = (message: Message): void => options.transport.sendAtOnce?.(message);
    this.busyAnnouncer = new BusyAnnouncer(options.clock, this.#electionTimeoutMs, core, sendAtOnce);
  }

  /** Whether this node has recently heard from a known leader. Always true on the leader itself. */
  get hasLeader(): boolean {
    const { role, leader } = this.#core;
    if (role === Role.leader) return true;
    const isOverdue = this.#votePromise.silentMs >= overdueFraction * this.#electionTimeoutMs;
    return leader !== noNode && !this.lostLeader.isLost && !isOverdue;
  }

  /** Call after the core has processed a message from another node. */
  onMessage(message: Message): void {
    // Only a message from the leader of the current term renews the vote promise and shows that the leader is back.
    if (!isFromLeader(message) || message.term !== this.#core.term) return;
    this.#votePromise.renew();
    this.#leaderWork.onMessage(message);
    this.lostLeader.clear();
  }

  /** A leader asks its followers to wait, and a follower tells the leader that it is alive. */
  announceBusy(): void {
    const { transport, storage } = this.#options;
    const { id: from, role, leader, term } = this.#core;
    if (role === Role.leader) this.busyAnnouncer.announce();
    else if (leader !== noNode)
      transport.sendAtOnce?.(
        makeMessage(MessageType.heartbeatResponse, leader, { from, term, reject: storage.isFull }),
      );
  }

  /** Advances the core by `ticks`, unless elections are postponed. `elapsedMs` is the real time since the last call. */
  tick(ticks: number, elapsedMs: number): void {
    const core = this.#core;
    const { tickMs, electionTicks } = this.#options;
    // An open connection suggests that the leader is alive, because it would have closed if the process had exited.
    const isConnected = core.role === Role.follower && core.leader !== noNode && !this.lostLeader.isLost;
    const effectiveTicks = isConnected
      ? countedTicks(ticks, this.#votePromise.silentMs / tickMs, electionTicks)
      : ticks;
    // Do not campaign while others rely on a lease from this former leader, because a candidate votes for itself.
    if (core.role !== Role.leader && this.#votePromise.lentRemainingMs > 0) return;
    if (effectiveTicks === 0) return;
    const isInSuccession = this.lostLeader.tick(this.#votePromise.silentMs < this.#electionTimeoutMs);
    if (isInSuccession) return;
    if (isConnected && this.#leaderWork.mayBeRunning(core.term)) return;
    const isBusy = this.busyAnnouncer.shouldTolerateSilence;
    core.setSilenceExcused(isBusy);
    this.busyAnnouncer.tick();
    core.tick(effectiveTicks);
    // A leader that was paused for longer than its followers wait has been replaced, or will be. Its own tick count
    // does not show this. Let it check its quorum twice without responses in between, so that it steps down. Followers
    // do not catch up on missed ticks: they would disturb a leader whose messages are waiting to be read.
    if (!isBusy && elapsedMs > busyLeaderTimeouts * this.#electionTimeoutMs)
      for (let i = 0; i < 2 * electionTicks && core.role === Role.leader; i++) core.tick();
  }
}

function isFromLeader({ type }: Message): boolean {
  return type === MessageType.append || type === MessageType.heartbeat || type === MessageType.snapshot;
}
