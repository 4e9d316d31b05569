import { ByteReader, ByteWriter, type Clock, pause } from '@dcache/base';
import type { RaftReplicatedLog } from '../log/replicated-log.js';
import { ForwardFrame } from '../peers/forwarder.js';
import type { GossipMember } from './membership-view.js';
import type { MemberLinks } from './recovery.js';
import type { LeaveNotice } from './recovery-plan.js';

export interface LeaveNoticesOptions {
  readonly log: Pick<RaftReplicatedLog, 'id' | 'status' | 'retire'>;
  readonly links: MemberLinks;
  /** The members of this cluster in gossip. */
  readonly members: () => readonly GossipMember[];
  readonly clock: Clock;
}

/** The number of farewells that a node keeps. Older ones concern nodes that were removed long ago. */
const maxLeaveNotices = 256;
/** How long a node tries to reach a member with its farewell, and the pause between attempts, in milliseconds. */
const deliverMs = 2_500;
const againMs = 100;

/**
 * A node in memory that stops tells all members that it will never vote or acknowledge again, and where its log ends. If too
 * many voters stop before a leader has replaced them, this is the proof with which the others continue (`recovery-plan.ts`).
 * Gossip is no proof: it is not authenticated, and any member can declare that another one has left.
 *
 *     farewell  { id:u64 | lastTerm:u64 | lastIndex:u64 | hasRecovered:u8 }*
 */
export class LeaveNotices {
  readonly #options: LeaveNoticesOptions;
  readonly #known = new Map<number, LeaveNotice>();
  /** Whether the own farewell was sent to a member. */
  #isSent = false;

  constructor(options: LeaveNoticesOptions) {
    this.#options = options;
  }

  /** By Raft id. */
  get known(): ReadonlyMap<number, LeaveNotice> {
    return this.#known;
  }

  /** Ends the part of this node in Raft for good, and tells the others. */
  say(hasRecovered: boolean): void {
    const { log } = this.#options;
    log.retire();
    const { lastTerm, lastIndex } = log.status();
    this.#keep(log.id, { lastTerm, lastIndex, hasRecovered });
    this.#isSent = false;
    this.#tellAll();
  }

  /** Call it after `say`. Resolves when the farewell was sent to a member, if there is one, or after a time limit. */
  async deliver(): Promise<void> {
    const { clock } = this.#options;
    const endMs = clock.monotonicMs() + deliverMs;
    while (!this.#isSent && this.#listeners().length > 0 && clock.monotonicMs() < endMs) {
      await pause(clock, againMs);
      this.#tellAll();
    }
  }

  /** Passes on the farewells of voters, which may not have reached every member. Call it repeatedly without a leader. */
  spread(): void {
    if (this.#options.log.status().confState.voters.some((id) => this.#known.has(id))) this.#tellAll();
  }

  /** Call it when a connection opens. */
  linkUp(id: number): void {
    if (this.#known.size > 0 && this.#known.has(this.#options.log.id)) this.#tell(id);
  }

  /** Throws a `BytesError` if the frame cannot be read. Only a member may speak for others. */
  receive(from: number, payload: Uint8Array): void {
    const { log } = this.#options;
    const { voters, learners } = log.status().confState;
    const isMember = voters.includes(from) || learners.includes(from);
    const reader = new ByteReader(payload);
    while (reader.remaining > 0) {
      const id = reader.u64();
      const farewell = { lastTerm: reader.u64(), lastIndex: reader.u64(), hasRecovered: reader.u8() === 1 };
      if (id !== log.id && (id === from || isMember)) this.#keep(id, farewell);
    }
  }

  #keep(id: number, farewell: LeaveNotice): void {
    this.#known.set(id, farewell);
    if (this.#known.size > maxLeaveNotices) this.#known.delete(this.#known.keys().next().value!);
  }

  /** The members that may continue. One that gossip reports as failed may only be slow. */
  #listeners(): readonly GossipMember[] {
    const { log, members } = this.#options;
    return members().filter(({ raftId, status }) => status !== 'left' && raftId !== log.id && !this.#known.has(raftId));
  }

  #tellAll(): void {
    for (const { raftId, name } of this.#listeners())
      if (this.#options.links.ensureConnected(raftId, name)) this.#tell(raftId);
  }

  #tell(to: number): void {
    const { links } = this.#options;
    const writer = new ByteWriter();
    for (const [id, { lastTerm, lastIndex, hasRecovered }] of this.#known)
      writer.u64(id).u64(lastTerm).u64(lastIndex).u8(Number(hasRecovered));
    if (links.sendFrame(to, ForwardFrame.farewell, writer.copy()) === 'sent') this.#isSent = true;
  }
}
