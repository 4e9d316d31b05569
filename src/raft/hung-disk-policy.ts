import { Role } from './core/message.ts';
import type { RawNode } from './core/raw-node.ts';
import { CommitPace } from './write/commit-pace.ts';

export interface HungDiskPolicyOptions {
  readonly electionTicks: number;
  /** Whether a witness (an external tiebreaker) may vote in a cluster of two voters. */
  readonly hasWitness?: boolean;
}

/** The state of the node's disk and state machine at a tick. */
export interface DiskProgress {
  /** How long the log has had a write pending without completing any, or 0. */
  readonly writingForMs: number;
  readonly isFull: boolean;
  readonly appliedIndex: number;
}

/**
 * Decides when a leader with a hung disk hands over. Such a leader keeps sending heartbeats, but stops acknowledging
 * writes once its state is too far ahead of its disk. Time is counted in ticks, so that a long script does not make a
 * short sync look like a hang.
 */
export class HungDiskPolicy {
  readonly #options: HungDiskPolicyOptions;
  readonly #commitPace: CommitPace;
  #last: DiskProgress = { writingForMs: 0, isFull: false, appliedIndex: 0 };
  /** For how long the same write has been pending, and for how long no committed entry has been applied. */
  #hungTicks = 0;
  #blockedTicks = 0;

  constructor(options: HungDiskPolicyOptions) {
    this.#options = options;
    this.#commitPace = new CommitPace(options.electionTicks);
  }

  /** Advances time, and returns whether this node should hand over its leadership now. */
  tick(ticks: number, core: RawNode, progress: DiskProgress): boolean {
    const { electionTicks, hasWitness } = this.#options;
    const { commit, lastIndex } = core.basicStatus();
    const { writingForMs, appliedIndex, isFull } = progress;
    this.#commitPace.tick(ticks, commit, lastIndex);
    this.#hungTicks = writingForMs > this.#last.writingForMs ? this.#hungTicks + ticks : 0;
    const isBlocked = appliedIndex < commit && appliedIndex === this.#last.appliedIndex;
    this.#blockedTicks = isBlocked ? this.#blockedTicks + ticks : 0;
    this.#last = progress;
    // A full disk is not blocked: `FullDiskPolicy` handles it.
    if (core.role !== Role.leader || this.#hungTicks < 2 * electionTicks || isFull) return false;
    // In a two-voter cluster, the witness can vote in this node's place.
    if (hasWitness && core.partner !== undefined) return true;
    // If the other voters commit entries that this node has not stored, their disks work.
    const othersAreCommitting = core.status().peers.some(({ id, matchIndex }) => id === core.id && matchIndex < commit);
    // Slow voters might not store their votes in time, and a failed election would also stop reads. That risk is worth
    // taking only once this node serves nothing anyway.
    return othersAreCommitting && (!this.#commitPace.isSlow || this.#blockedTicks >= 2 * electionTicks);
  }
}
