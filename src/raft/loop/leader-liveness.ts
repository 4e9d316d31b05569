import { type Message, MessageType, makeMessage, type NodeId, noNode, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import type { ResolvedOptions } from '../options.ts';
import type { VotePromise } from '../read/lease.ts';
import { LeaderWork } from './busy.ts';
import { LostLeader } from './lost-leader.ts';
import { BusyAnnouncer } from './own-work.ts';
import { overdueFraction } from './pace.ts';

/**
 * How many election timeouts followers wait for a silent leader whose connection is open. Such a leader is probably only
 * busy, because its connection would have closed if its process had exited.
 */
const silentLeaderTimeouts = 2.2;

/**
 * Decides when a follower gives up on its leader. A leader is lost if its connection closes, or if it stays silent for
 * too long. The followers then campaign in turn. Elections are postponed while the leader has announced work, or while
 * a lease relies on this node.
 */
export class LeaderLiveness {
  readonly lostLeader: LostLeader;
  readonly busyAnnouncer: BusyAnnouncer;
  readonly #core: RawNode;
  readonly #votePromise: VotePromise;
  readonly #options: ResolvedOptions<unknown>;
  readonly #electionTimeoutMs: number;
  readonly #leaderWork: LeaderWork;
  /**
   * For how many ticks the connected leader has been silent. A follower that was paused does not catch up on ticks,
   * because the leader's messages may be waiting to be read.
   */
  #silentTicks = 0;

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
    this.#silentTicks = 0;
  }

  /** Call when node `id` is known to be alive although its messages are late. This never extends a lease. */
  excuseSilenceOf(id: NodeId): void {
    if (id === this.#core.leader) this.#silentTicks = 0;
    this.#core.excuseSilenceOf(id);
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
    const { electionTicks } = this.#options;
    // Do not campaign while others rely on a lease from this former leader, because a candidate votes for itself.
    if (core.role !== Role.leader && this.#votePromise.lentRemainingMs > 0) return;
    const isConnected = core.role === Role.follower && core.leader !== noNode && !this.lostLeader.isLost;
    if (isConnected && !this.#giveUpIfSilent(ticks)) return;
    const isInSuccession = this.lostLeader.tick(this.#votePromise.silentMs < this.#electionTimeoutMs);
    if (isInSuccession) return;
    const isBusy = this.busyAnnouncer.shouldTolerateSilence;
    core.setSilenceExcused(isBusy);
    this.busyAnnouncer.tick();
    core.tick(ticks);
    // A leader that was paused for longer than its followers wait has been replaced, or will be. Its own tick count
    // does not show this. Let it check its quorum twice without responses in between, so that it steps down.
    if (!isBusy && elapsedMs > silentLeaderTimeouts * this.#electionTimeoutMs)
      for (let i = 0; i < 2 * electionTicks && core.role === Role.leader; i++) core.tick();
  }

  /** Counts the silence of a connected leader. If it is too long, marks the leader as lost and returns true. */
  #giveUpIfSilent(ticks: number): boolean {
    const core = this.#core;
    const { tickMs, electionTicks } = this.#options;
    if (this.#leaderWork.mayBeRunning(core.term)) return false;
    // An idle node handles several ticks together, and the last message may have arrived between them.
    this.#silentTicks = Math.min(this.#silentTicks + ticks, this.#votePromise.silentMs / tickMs);
    if (this.#silentTicks < silentLeaderTimeouts * electionTicks) return false;
    this.lostLeader.mark();
    // As for a closed connection, the core has counted nearly an election timeout when the succession begins.
    core.tick(electionTicks - 1);
    core.forgetLeader();
    return true;
  }
}

function isFromLeader({ type }: Message): boolean {
  return type === MessageType.append || type === MessageType.heartbeat || type === MessageType.snapshot;
}
