import type { EventEmitter } from 'node:events';
import { MessageType, makeMessage, type NodeId, noBytes, noNode, Role, type SnapshotMetadata } from './core/message.ts';
import type { RawNode } from './core/raw-node.ts';
import { entryOverheadBytes } from './log/entry-log.ts';
import type { Applier } from './loop/applier.ts';
import type { CoreLoop } from './loop/core-loop.ts';
import type { ResolvedOptions } from './options.ts';
import type { ReadLease } from './read/read-lease.ts';
import { CatchUp } from './snapshot/catch-up.ts';
import { compactionFloor, unusedEntries } from './snapshot/compaction-floor.ts';
import { Compactor } from './snapshot/compactor.ts';
import { SnapshotExchange } from './snapshot/snapshot-exchange.ts';
import type { RaftEvents } from './status.ts';
import type { Proposals } from './write/proposals.ts';

/** The parts of the driver that snapshots affect. */
export interface SnapshotHost<Reply> {
  readonly electionTimeoutMs: number;
  readonly hasStarted: boolean;
  readonly isRunning: boolean;
  readonly loop: CoreLoop;
  readonly core: RawNode;
  readonly applier: Applier<Reply>;
  readonly proposals: Proposals<Reply>;
  readonly readLease: ReadLease;
  schedule(): void;
  onFailure(cause: unknown): void;
}

/** Connects log compaction and snapshot transfers with each other, and with the rest of a node. */
export class Snapshots<Reply> {
  readonly compactor: Compactor;
  readonly exchange: SnapshotExchange;
  readonly counts = { snapshotsSent: 0, snapshotsInstalled: 0 };
  readonly #node: SnapshotHost<Reply>;
  readonly #options: ResolvedOptions<Reply>;
  readonly #events: EventEmitter<RaftEvents>;
  readonly #catchUp: CatchUp;
  /** An installed snapshot that has not been reported to the core yet, because no leader was known. */
  #unreportedSnapshot: SnapshotMetadata | undefined;
  /** Buffers of entries up to this index are not reused, because a removed member may still be receiving them. */
  #lastIndexAtMembershipChange = 0;

  constructor(node: SnapshotHost<Reply>, options: ResolvedOptions<Reply>, events: EventEmitter<RaftEvents>) {
    this.#node = node;
    this.#options = options;
    this.#events = events;
    this.#catchUp = new CatchUp({
      budgetBytes: () => this.compactor.catchUpBytes,
      logger: options.logger,
      silenceMs: 3 * node.electionTimeoutMs,
      timeoutMs: options.snapshotTimeoutMs,
    });
    this.compactor = this.#makeCompactor();
    this.exchange = this.#makeExchange();
  }

  /** Whether proposals should wait, because the log is growing faster than a snapshot is written or transferred. */
  get isThrottled(): boolean {
    if (this.compactor.isOutpaced) return true;
    return !this.#catchUp.isIdle && this.#catchUp.isThrottled(this.#options.clock.monotonicMs());
  }

  tick(): void {
    const { core } = this.#node;
    this.exchange.tick();
    if (!this.#catchUp.isIdle)
      this.#catchUp.onProgress(core.role === Role.leader ? core.status().peers : [], this.#options.clock.monotonicMs());
  }

  /** Call after applying `count` entries with `bytes` of data. */
  onApplied(count: number, bytes: number): void {
    if (!this.#catchUp.isIdle)
      this.#catchUp.onApplied(
        this.#node.applier.index,
        bytes + count * entryOverheadBytes,
        this.#options.clock.monotonicMs(),
      );
    this.compactor.afterApply(bytes);
  }

  onMembershipChange(): void {
    this.#lastIndexAtMembershipChange = this.#node.core.basicStatus().lastIndex;
  }

  onLeaderChange(): void {
    const unreportedSnapshot = this.#unreportedSnapshot;
    this.#unreportedSnapshot = undefined;
    // Term 0 is always an earlier term, so `#stepSnapshot` attributes the snapshot to the new leader.
    if (unreportedSnapshot !== undefined) this.#stepSnapshot(noNode, 0, unreportedSnapshot);
  }

  #makeCompactor(): Compactor {
    const options = this.#options;
    return new Compactor({
      ...options,
      maxChunkBytes: options.snapshotChunkBytes,
      isAlone: () => !this.#node.core.hasOtherMembers,
      state: () => this.#node.applier.snapshotMetadata,
      canSnapshot: () => this.exchange.canSend,
      floor: () =>
        compactionFloor(
          this.#node.core.status(),
          this.exchange.lowestSendingIndex,
          this.#node.applier.index - options.trailingEntries,
          options.storage.firstIndex(),
          // Members are assumed to store their logs as this node does. A wrong guess only costs a snapshot.
          (id) => !options.storage.isDurable && options.transport.hasExited?.(id) === true,
        ),
      keptAfter: () => this.#catchUp.keptAfter,
      batchEnd: () => (this.#node.hasStarted ? this.#node.core.basicStatus().applied : this.#node.applier.index),
      unused: () => unusedEntries(this.#node.core.status(), this.#lastIndexAtMembershipChange),
    });
  }

  #makeExchange(): SnapshotExchange {
    const { id, snapshotChunkBytes, snapshotWindow, snapshotTimeoutMs, random } = this.#options;
    return new SnapshotExchange({
      ...this.#options,
      catchUp: this.#catchUp,
      firstTransferId: 1 + random.below(2 ** 50),
      chunkBytes: snapshotChunkBytes,
      window: snapshotWindow,
      timeoutMs: snapshotTimeoutMs,
      resendMs: 2 * this.#node.electionTimeoutMs,
      isOtherSnapshotOpen: () => this.compactor.isWriting,
      closeOtherSnapshot: () => this.compactor.cancel(),
      state: () => this.#node.applier.snapshotMetadata,
      term: () => this.#node.core.term,
      leader: () => {
        const { leader } = this.#node.core;
        return leader === noNode || leader === id ? undefined : leader;
      },
      onSent: (to, { index }, stateBytes) => {
        this.counts.snapshotsSent++;
        this.#events.emit('snapshot-sent', { to, index, stateBytes });
      },
      reportToCore: (to, ok) => {
        if (!this.#node.isRunning) return;
        this.#node.core.reportSnapshot(to, ok);
        this.#node.schedule();
      },
      onRestored: (from, metadata) => this.#onRestored(from, metadata),
      step: (from, term, metadata) => this.#stepSnapshot(from, term, metadata),
      onUnrecoverable: (error) => this.#node.onFailure(error),
    });
  }

  /**
   * Reports an installed snapshot to the core. The snapshot is committed even if its sender has since been deposed. In
   * that case, it is attributed to the current leader, which needs the acknowledgement. If there is no leader, the
   * report is delayed until one is elected.
   */
  #stepSnapshot(from: NodeId, term: number, metadata: SnapshotMetadata): void {
    if (!this.#node.isRunning) return;
    const { id, leader, term: currentTerm } = this.#node.core;
    const isFromEarlierTerm = term < currentTerm;
    if (isFromEarlierTerm && (leader === noNode || leader === id)) {
      this.#unreportedSnapshot = metadata;
      return;
    }
    const sender = isFromEarlierTerm ? { from: leader, term: currentTerm } : { from, term };
    this.#node.loop.step(makeMessage(MessageType.snapshot, id, { ...sender, snapshot: { metadata, data: noBytes } }));
    this.#node.schedule();
  }

  #onRestored(from: NodeId, metadata: SnapshotMetadata): void {
    const { index, term, confState } = metadata;
    this.#node.applier.onRestored(metadata);
    this.#node.readLease.close();
    this.compactor.onSnapshot(index);
    this.#node.proposals.onSnapshotInstalled(index);
    this.counts.snapshotsInstalled++;
    this.#options.logger.info({ from, index }, 'a snapshot was installed');
    this.#events.emit('snapshot-installed', { from, index, term });
    this.#events.emit('membership-change', { change: { changes: [] }, confState, index });
    this.#node.schedule();
  }
}
