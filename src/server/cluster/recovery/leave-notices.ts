import { ByteReader, ByteWriter, type Clock, pause } from '#base';
import type { RaftReplicatedLog } from '../../log/replicated-log.ts';
import type { GossipMember } from '../membership/membership-view.ts';
import { ForwardFrame } from '../peers/forwarder.ts';
import type { MemberLinks } from './recovery.ts';
import type { LeaveNotice } from './recovery-plan.ts';

export interface LeaveNoticesOptions {
  readonly log: Pick<RaftReplicatedLog, 'id' | 'status' | 'retire'>;
  readonly links: MemberLinks;
  /** The members of this cluster in gossip. */
  readonly members: () => readonly GossipMember[];
  readonly clock: Clock;
}

/** Number of leave notices to keep. Older notices concern nodes that were removed long ago. */
const maxLeaveNotices = 256;
/** How long a node tries to deliver its leave notice, and the retry interval. */
const deliveryTimeoutMs = 2_500;
const retryMs = 100;

/**
 * Exchanges leave notices. A stopping in-memory node tells all members where its log ends, and that it will never vote
 * or acknowledge again. If too many voters stop before they are replaced, the notices prove that the others may
 * continue (`recovery-plan.ts`). Gossip cannot prove this, because it is unauthenticated and any member can claim that
 * another has left.
 *
 *     frame  { id:u64 | lastTerm:u64 | lastIndex:u64 | hasRecovered:u8 }*
 */
export class LeaveNotices {
  readonly #options: LeaveNoticesOptions;
  readonly #notices = new Map<number, LeaveNotice>();
  /**
   * Whether the notices have been sent to any member. `retireAndAnnounce` resets this, so that `deliver` waits for a
   * frame that includes this node's own notice.
   */
  #hasSentNotices = false;

  constructor(options: LeaveNoticesOptions) {
    this.#options = options;
  }

  /** The known leave notices, keyed by Raft ID. */
  get byRaftId(): ReadonlyMap<number, LeaveNotice> {
    return this.#notices;
  }

  /** Permanently retires this node from Raft, and sends its leave notice. See `LeaveNotice` for `hasRecovered`. */
  retireAndAnnounce(hasRecovered: boolean): void {
    const { log } = this.#options;
    log.retire();
    const { lastTerm, lastIndex } = log.status();
    this.#record(log.id, { lastTerm, lastIndex, hasRecovered });
    this.#hasSentNotices = false;
    this.#broadcast();
  }

  /**
   * Resolves once the notice is sent to a member, no member is left, or the timeout expires. Call this after
   * `retireAndAnnounce`.
   */
  async deliver(): Promise<void> {
    const { clock } = this.#options;
    const endMs = clock.monotonicMs() + deliveryTimeoutMs;
    while (!this.#hasSentNotices && this.#recipients().length > 0 && clock.monotonicMs() < endMs) {
      await pause(clock, retryMs);
      this.#broadcast();
    }
  }

  /**
   * Forwards the voters' notices, which may not have reached everyone. Call this repeatedly while there is no leader.
   */
  forwardVoterNotices(): void {
    if (this.#options.log.status().confState.voters.some((id) => this.#notices.has(id))) this.#broadcast();
  }

  /** Sends the notices over a newly opened connection, if this node is leaving. */
  linkUp(id: number): void {
    // Check the size first, because `log.id` throws until the Raft node exists.
    if (this.#notices.size > 0 && this.#notices.has(this.#options.log.id)) this.#sendTo(id);
  }

  /**
   * Records the notices in a frame. Only members may forward other nodes' notices. Throws a `BytesError` if malformed.
   */
  receive(from: number, payload: Uint8Array): void {
    const { log } = this.#options;
    const { voters, learners } = log.status().confState;
    const isMember = voters.includes(from) || learners.includes(from);
    const reader = new ByteReader(payload);
    while (reader.remaining > 0) {
      const id = reader.u64();
      const notice = { lastTerm: reader.u64(), lastIndex: reader.u64(), hasRecovered: reader.u8() === 1 };
      if (id !== log.id && (id === from || isMember)) this.#record(id, notice);
    }
  }

  #record(id: number, notice: LeaveNotice): void {
    this.#notices.set(id, notice);
    if (this.#notices.size > maxLeaveNotices) this.#notices.delete(this.#notices.keys().next().value!);
  }

  /** Returns the members that need the notices. This includes those reported as failed, which may only be slow. */
  #recipients(): readonly GossipMember[] {
    const { log, members } = this.#options;
    return members().filter(
      ({ raftId, status }) => status !== 'left' && raftId !== log.id && !this.#notices.has(raftId),
    );
  }

  #broadcast(): void {
    for (const { raftId, name } of this.#recipients())
      if (this.#options.links.ensureConnected(raftId, name)) this.#sendTo(raftId);
  }

  #sendTo(to: number): void {
    const { links } = this.#options;
    const writer = new ByteWriter();
    for (const [id, { lastTerm, lastIndex, hasRecovered }] of this.#notices)
      writer.u64(id).u64(lastTerm).u64(lastIndex).u8(Number(hasRecovered));
    if (links.sendFrame(to, ForwardFrame.leaveNotices, writer.copy()) === 'sent') this.#hasSentNotices = true;
  }
}
