import type { Clock, Logger } from '#base';
import type { NodeId, SnapshotMetadata } from '../core/message.ts';
import { messageOf, RaftError } from '../errors.ts';
import type { LogStorage, SnapshotFile, StoredSnapshot } from '../log/storage.ts';
import type { StateMachine } from '../state-machine.ts';
import type { SnapshotAck, SnapshotPiece } from '../wire/snapshot-frame.ts';
import type { Transport } from '../wire/transport.ts';
import type { CatchUp } from './catch-up.ts';
import { inSlices } from './slices.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';
import { SnapshotSender } from './snapshot-sender.ts';

type Begin = Extract<SnapshotPiece, { type: 'begin' }>;

export interface SnapshotExchangeOptions {
  readonly storage: LogStorage;
  readonly transport: Transport;
  readonly stateMachine: StateMachine<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly defer: (run: () => void) => void;
  readonly catchUp?: CatchUp;
  readonly firstTransferId: number;
  readonly chunkBytes: number;
  /** Maximum number of unacknowledged pieces per transfer. */
  readonly window: number;
  /** Time without progress after which a transfer is cancelled. */
  readonly timeoutMs: number;
  /** Time after which unacknowledged pieces, refused snapshots and requests for a snapshot are sent again. */
  readonly resendMs: number;
  /** Whether a snapshot of the state machine is open elsewhere. */
  readonly isOtherSnapshotOpen: () => boolean;
  /** Closes the snapshot of the state machine that is open elsewhere. Resolves when it is closed. */
  readonly closeOtherSnapshot: () => Promise<void>;
  /** The log position of the state machine. */
  readonly state: () => SnapshotMetadata;
  readonly term: () => number;
  /** The node from which to request a lost state: the leader, or undefined. */
  readonly leader: () => NodeId | undefined;
  readonly onSent: (to: NodeId, metadata: SnapshotMetadata, stateBytes: number) => void;
  /** Tells the core whether its snapshot arrived. */
  readonly reportToCore: (to: NodeId, ok: boolean) => void;
  /** Called after the state machine has been restored from a snapshot. */
  readonly onRestored: (from: NodeId, metadata: SnapshotMetadata) => void;
  /** Passes a snapshot from a leader of `term` to the core. */
  readonly step: (from: NodeId, term: number, metadata: SnapshotMetadata) => void;
  /** Called when the state is lost and no node has sent a replacement in time. */
  readonly onUnrecoverable: (error: RaftError) => void;
}

/**
 * Transfers snapshots between nodes, independently of the core.
 *
 * When the core emits a snapshot message, this class sends the state as of the last applied entry. The receiver's core
 * is notified once the state has arrived. A transfer continues even if its sender loses leadership, because only the
 * sender has the state as of that entry.
 *
 * An in-memory node has no room for a second copy of the state, so it restores the chunks as they arrive. If the
 * transfer fails, the state is "lost", and nothing is applied or read until another snapshot arrives. This class
 * requests that snapshot from the leader, because the core has a complete log and sees no need for it. A durable node
 * writes the whole snapshot to a file before it replaces the old state.
 */
export class SnapshotExchange {
  readonly #options: SnapshotExchangeOptions;
  readonly #senders = new Map<NodeId, SnapshotSender>();
  readonly #receiver: SnapshotReceiver;
  /** The nodes that refused a snapshot, and when. They are receiving another one, or cannot receive one now. */
  readonly #refusedAtMs = new Map<NodeId, number>();
  #nextTransferId: number;
  /** Invariant: while this is not `intact`, no entries are applied and no data is read. */
  #integrity: 'intact' | 'restoring' | 'lost' = 'intact';
  #lostAtMs = 0;
  #lossCause: unknown;
  #requestedAtMs = Number.NEGATIVE_INFINITY;
  #isStopped = false;

  constructor(options: SnapshotExchangeOptions) {
    this.#options = options;
    this.#nextTransferId = options.firstTransferId;
    this.#receiver = new SnapshotReceiver({
      timeoutMs: options.timeoutMs,
      silenceMs: 2 * options.resendMs,
      clock: options.clock,
      ack: (to, ack) => void options.transport.sendSnapshotAck(to, ack),
      decide: (from, begin) => this.#handleOffer(from, begin),
      install: (from, begin, chunks) => this.#install(from, begin, chunks),
    });
  }

  /** Whether the state machine is complete, so that it can be read and changed. */
  get isStateIntact(): boolean {
    return this.#integrity === 'intact';
  }

  /** Number of transfers to other nodes. */
  get activeSendCount(): number {
    return this.#senders.size;
  }

  /** Whether a snapshot can start now. Only one can be open, because it keeps old versions of the data in memory. */
  get canSend(): boolean {
    return this.isStateIntact && this.#senders.size === 0 && !this.#options.isOtherSnapshotOpen();
  }

  /** The lowest index of the transfers in progress, or undefined. The receivers will need the entries after it. */
  get lowestSendingIndex(): number | undefined {
    let lowest: number | undefined;
    for (const sender of this.#senders.values())
      if (lowest === undefined || sender.metadata.index < lowest) lowest = sender.metadata.index;
    return lowest;
  }

  /**
   * Sends the current state. Set `requested` if the receiver asked for it because it lost its state. Otherwise, the
   * core asked for it, and learns the outcome through `reportToCore`.
   */
  send(to: NodeId, requested = false): void {
    const activeSender = this.#senders.get(to);
    if (activeSender !== undefined) {
      // Neither node's core is told about a transfer that the receiver requested. Report a failure, so that this node's
      // core tries again later.
      if (!requested && activeSender.requested) this.#options.reportToCore(to, /* ok */ false);
      return;
    }
    const refusedAtMs = this.#refusedAtMs.get(to) ?? Number.NEGATIVE_INFINITY;
    const refusedRecently = !requested && this.#options.clock.monotonicMs() - refusedAtMs < this.#options.resendMs;
    if (!this.canSend || this.#isStopped || refusedRecently) {
      this.#options.reportToCore(to, /* ok */ false);
      return;
    }
    const { clock, defer, chunkBytes, window, timeoutMs, resendMs, transport, catchUp } = this.#options;
    const metadata = this.#options.state();
    catchUp?.onTransfer(to, metadata.index, clock.monotonicMs());
    const sender = new SnapshotSender({
      to,
      transfer: this.#nextTransferId++,
      term: this.#options.term(),
      requested,
      metadata,
      snapshot: this.#options.stateMachine.snapshot(),
      chunkBytes,
      window,
      timeoutMs,
      resendMs,
      clock,
      defer,
      send: (piece) => transport.sendSnapshotPiece(to, piece),
      onEnd: (ok, stateBytes) => {
        this.#senders.delete(to);
        catchUp?.onTransferEnd(to, ok, clock.monotonicMs());
        if (ok) this.#options.onSent(to, metadata, stateBytes);
        else if (stateBytes > 0)
          this.#options.logger.warn({ to, index: metadata.index }, 'failed to deliver a snapshot');
        // No data was sent, most likely because the node is receiving another node's snapshot. That needs no warning.
        else this.#options.logger.debug({ to, index: metadata.index }, 'the receiver rejected a snapshot');
        if (!requested) this.#options.reportToCore(to, ok);
      },
    });
    this.#senders.set(to, sender);
  }

  onPiece(from: NodeId, piece: SnapshotPiece): void {
    this.#receiver.onPiece(from, piece);
  }

  onAck(from: NodeId, ack: SnapshotAck): void {
    if (ack.status === 'wanted') {
      // The peer has lost its state.
      if (this.canSend) this.send(from, /* requested */ true);
      return;
    }
    if (ack.status === 'refused') this.#refusedAtMs.set(from, this.#options.clock.monotonicMs());
    this.#options.catchUp?.onAck(from, this.#options.clock.monotonicMs());
    this.#senders.get(from)?.onAck(ack);
  }

  onConnect(id: NodeId): void {
    this.#senders.get(id)?.onConnect();
  }

  tick(): void {
    for (const sender of this.#senders.values()) sender.tick();
    this.#receiver.tick();
    if (this.#integrity === 'lost') this.#requestSnapshotOrGiveUp();
  }

  /** Cancels all transfers to other nodes. */
  abortSending(): void {
    for (const sender of this.#senders.values()) sender.abort();
  }

  stop(): void {
    this.#isStopped = true;
    this.abortSending();
    this.#receiver.abort();
  }

  /**
   * Decides whether to accept a snapshot. It must not come from an earlier term or move the state backwards. A snapshot
   * that this node requested is needed only while the state is lost. A redundant snapshot is still reported to the
   * core, so that the leader gets its acknowledgement.
   */
  #handleOffer(from: NodeId, begin: Begin): 'accept' | 'redundant' | 'refuse' {
    const { term, metadata, requested } = begin;
    if (this.#isStopped || term < this.#options.term()) return 'refuse';
    const index = this.#options.state().index;
    if (this.#integrity === 'lost') return metadata.index >= index ? 'accept' : 'refuse';
    if (requested) return 'refuse';
    if (metadata.index > index) return 'accept';
    this.#options.step(from, term, metadata);
    return 'redundant';
  }

  async #install(from: NodeId, begin: Begin, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { metadata, term, requested } = begin;
    try {
      // If the state is lost, the stored snapshot could not be loaded. Waiting for a newer one could take forever,
      // because the cluster may need this node to commit anything. In-memory storage returns no file.
      const file = this.#options.storage.writeSnapshot(metadata, /* replacesNewer */ this.#integrity === 'lost');
      const storedSnapshot = file === undefined ? undefined : await this.#saveToDisk(await file, chunks);
      // While the file was being received, the log may have advanced the state beyond the snapshot.
      if (this.#integrity === 'lost' || this.#options.state().index < metadata.index) {
        // A failed installation can leave a newer snapshot on the disk. It is committed, so the sender will reach it.
        if (storedSnapshot !== undefined && storedSnapshot.metadata.index !== metadata.index)
          throw new RaftError(
            'refused',
            `the disk has a snapshot at index ${storedSnapshot.metadata.index}; waiting for the leader to send one that is at least as recent`,
          );
        await this.#restore(storedSnapshot?.chunks() ?? chunks, metadata);
        this.#options.onRestored(from, metadata);
      }
      if (!requested && !this.#isStopped) this.#options.step(from, term, metadata);
    } catch (error) {
      this.#options.logger.warn({ from, index: metadata.index, err: error }, 'failed to install a snapshot');
      throw error;
    }
  }

  async #saveToDisk(file: SnapshotFile, chunks: AsyncIterable<Uint8Array>): Promise<StoredSnapshot> {
    try {
      for await (const chunk of chunks) await file.write(chunk);
      await file.finish();
    } catch (error) {
      await file.abort();
      throw error;
    }
    const storedSnapshot = await this.#options.storage.openSnapshot();
    if (storedSnapshot === undefined) throw new RaftError('corrupt', 'the snapshot that was just written is missing');
    return storedSnapshot;
  }

  async #restore(source: AsyncIterable<Uint8Array>, metadata: SnapshotMetadata): Promise<void> {
    this.#integrity = 'restoring';
    try {
      this.abortSending();
      await this.#options.closeOtherSnapshot();
      const { clock, defer, stateMachine } = this.#options;
      await stateMachine.restore(inSlices(source, clock, defer), metadata);
      this.#integrity = 'intact';
    } catch (error) {
      this.#integrity = 'lost';
      this.#lostAtMs = this.#options.clock.monotonicMs();
      this.#lossCause = error;
      throw error;
    }
  }

  #requestSnapshotOrGiveUp(): void {
    const nowMs = this.#options.clock.monotonicMs();
    const recoveryTimeoutMs = 2 * this.#options.timeoutMs;
    if (nowMs - this.#lostAtMs > recoveryTimeoutMs) {
      const message = `the state was lost while installing a snapshot (${messageOf(this.#lossCause)}), and no new snapshot arrived within ${recoveryTimeoutMs} ms`;
      this.#options.onUnrecoverable(
        new RaftError('state-machine', message, { cause: this.#lossCause, reason: 'state-lost' }),
      );
      return;
    }
    const leader = this.#options.leader();
    if (leader === undefined || nowMs - this.#requestedAtMs < this.#options.resendMs) return;
    this.#requestedAtMs = nowMs;
    // The request is an acknowledgement that belongs to no transfer.
    this.#options.transport.sendSnapshotAck(leader, { transfer: 0, next: 0, status: 'wanted' });
  }
}
