import { randomUUID } from 'node:crypto';
import { BackupError, formatTime, type Head, type RecordDraft, type WriterHosts } from '#backup';
import { assert, type Logger } from '#base';
import type { BufferingMachine } from './buffering-machine.ts';
import type { Chain } from './chain.ts';
import { isCheckpointDue, planUpload, type UploaderRole, type UploadOptions } from './upload-plan.ts';

/** The uploader's view of its node. */
export interface UploadingNode {
  cluster(): string | undefined;
  /** The Raft term in which this node leads. Undefined on a follower and on a standby. */
  leaderTerm(): number | undefined;
  /**
   * Resolves once this node has applied all entries committed before the call. On a leader, this also confirms its
   * leadership. Resolves early if `leaderTerm` no longer equals `term`.
   */
  catchUp(term: number | undefined): Promise<void>;
  /** Returns the current log time. */
  nowMs(): number;
  /** Returns the addresses at which the cluster can be joined, or undefined if discovery is disabled. */
  addresses(cluster: string): readonly string[] | undefined;
  hosts(): WriterHosts;
  /** Whether the next record should use a new encryption key. See `KeyChange.checkDue`. */
  changesKey(head: Head): Promise<boolean>;
  readonly takeoverMs: number;
  /** Called when a snapshot upload succeeds or fails. */
  onCheckpoint(error?: Error): void;
  /**
   * Called before each upload. `unproven` is the last record if it could not be compared with the local state and is
   * about to be superseded by a snapshot.
   */
  onCompared(unproven: Head | undefined): void;
}

/**
 * Thrown if the last record belongs to another cluster, or to a diverged timeline of this cluster. `decideAction`
 * determines how the node reacts.
 */
export class ForeignBackupError extends BackupError {
  constructor(url: string, { cluster, predecessors }: Head, ownCluster: string) {
    const foreignMessage = predecessors.includes(ownCluster)
      ? `cluster ${cluster} has taken over the backup ${url} from this cluster (${ownCluster})`
      : `${url} contains the backup of cluster ${cluster}, but this is cluster ${ownCluster}`;
    const divergedMessage = `${url} has a diverged timeline of cluster ${ownCluster}: this node's data is a copy or was truncated`;
    super('foreign', cluster === ownCluster ? divergedMessage : foreignMessage);
  }
}

/**
 * Brings the backup up to date with this node. The backup is a chain of records, and the newest record is the head. A
 * checkpoint is a record with a snapshot of the whole state. A released record lets another cluster take over.
 *
 * Committed entries are identical on all nodes, so any node may append those after the head, and a new leader continues
 * where its predecessor stopped. A leader that no longer has those entries uploads a snapshot instead.
 *
 * Appending does not verify that earlier objects still exist. The audit task does that, and sets `Chain.missingObject`.
 */
export class Uploader {
  /** The last record that this node has written, or has accepted as belonging to its own cluster. */
  head: Head | undefined;
  /** Whether the backup was found to be on a different timeline of this cluster. */
  hasDiverged = false;
  /** The snapshot upload that is running in the background. Never rejects. */
  checkpoint: Promise<void> | undefined;
  readonly #chain: Chain;
  readonly #machine: BufferingMachine;
  readonly #node: UploadingNode;
  readonly #logger: Logger;
  /** Identifies this process in the `leader` field of its records. */
  readonly id: string = randomUUID();
  /** The term in which this leader last read or wrote `head`. In any other term, the head must be read again. */
  #headTerm: number | undefined;
  #needsCheckpointRetry = false;
  /** Settles when the last queued upload has ended. Uploads run one at a time. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(chain: Chain, machine: BufferingMachine, node: UploadingNode, logger: Logger) {
    this.#chain = chain;
    this.#machine = machine;
    this.#node = node;
    this.#logger = logger;
  }

  /** Whether the backup is known to contain everything that this node has applied. */
  get isComplete(): boolean {
    const { head } = this;
    if (!head || this.#chain.missingObject) return false;
    // After this node installs a Raft snapshot, its index can be ahead of the head's although the state is the same.
    return head.position.index >= this.#machine.buffer.last.index || this.#entriesAfter(head)?.length === 0;
  }

  /** Queues an upload, and resolves to whether it added a record. */
  upload(options: UploadOptions = {}): Promise<boolean> {
    const run = this.#queue.then(() => this.#uploadUntilNoConflict(options));
    // Reread the head after an error, because the record may have been stored even though the request failed.
    this.#queue = run.catch(() => (this.#headTerm = undefined));
    return run;
  }

  /**
   * Requests the backup's tiebreaking vote (see `Witness`) by writing the first record of `term`. Returns false if
   * another node appended a record first.
   */
  async vote(head: Head, term: number): Promise<boolean> {
    const { cluster, position, timeMs } = head;
    assert(
      cluster === this.#node.cluster() && !head.isReleased,
      'only a member of the cluster that writes the backup may request its vote',
    );
    const node = this.#node;
    const writer = { takeoverMs: node.takeoverMs, addresses: node.addresses(cluster), hosts: node.hosts() };
    const added = await this.#chain.archive.append(head, {
      cluster,
      position,
      timeMs,
      term,
      leader: this.id,
      ...writer,
    });
    if (added) this.#chain.advance(added);
    return added !== undefined;
  }

  async #uploadUntilNoConflict(options: UploadOptions): Promise<boolean> {
    for (;;) {
      const result = await this.#attempt(options);
      if (result !== 'conflict') return result === 'added';
      this.#headTerm = undefined;
    }
  }

  /** Makes one upload attempt. `conflict` means that another node added a record or that leadership changed. */
  async #attempt(requestedOptions: UploadOptions): Promise<'added' | 'skipped' | 'conflict'> {
    const node = this.#node;
    const term = node.leaderTerm();
    const role = this.#roleIn(term);
    const head = await this.#readHeadAndCatchUp(role, requestedOptions);
    let options = requestedOptions;
    // Changing the encryption key requires a checkpoint, which is a record with a full snapshot.
    const mayRekey = head && role.kind === 'leader' && !options.isReleased && !this.checkpoint;
    if (mayRekey && (await node.changesKey(head)))
      options = { ...options, isForced: true, isCheckpoint: true, changesKey: true };
    else if (mayRekey && (await this.#chain.archive.needsRekeying(head)))
      options = { ...options, isForced: true, isCheckpoint: true };
    if (node.leaderTerm() !== term) return 'conflict';
    if (!this.#machine.isIntact) return 'skipped';
    const entries = head && this.#entriesAfter(head);
    const knownEntries = entries?.length ? 'some' : 'none';
    const uploadView = {
      role,
      head,
      entries: entries ? knownEntries : 'unknown',
      bufferStart: this.#machine.buffer.start,
      revision: this.#machine.revision,
      isDamaged: this.#chain.missingObject !== undefined,
    } as const;
    const plan = planUpload(uploadView, options);
    if (plan === 'diverged') {
      this.hasDiverged = true;
      throw this.#foreignError(head!);
    }
    // The append methods below build on these two fields.
    this.head = head;
    this.#headTerm = term;
    if (plan === 'leave-to-leader') return 'skipped';
    node.onCompared(entries ? undefined : head);
    if (plan === 'up-to-date') return 'skipped';
    const isAdded = await (plan === 'append-entries'
      ? this.#appendEntries(entries!, options)
      : this.#appendSnapshot(options));
    return isAdded ? 'added' : 'conflict';
  }

  #roleIn(term: number | undefined): UploaderRole {
    if (term === undefined) return { kind: 'follower' };
    return {
      kind: 'leader',
      term,
      id: this.id,
      addresses: this.#node.addresses(this.#node.cluster()!),
      hosts: this.#node.hosts(),
    };
  }

  /** Returns the last record, after waiting until this node has applied enough of the log to compare with it. */
  async #readHeadAndCatchUp(role: UploaderRole, { isCheckpoint }: UploadOptions): Promise<Head | undefined> {
    const chain = this.#chain;
    const isHeadCurrent = role.kind === 'leader' && role.term === this.#headTerm;
    // Also reread if an object is missing, because a successor may have taken over and pruned it.
    if (!isHeadCurrent || chain.missingObject) await chain.read();
    const { head } = chain;
    if (head && head.cluster !== this.#node.cluster()) throw this.#foreignError(head);
    // Catch up after the read, so that this node's log covers every record on its timeline.
    const mustCatchUp =
      role.kind === 'follower' ? isCheckpoint : head?.hash !== this.head?.hash || head?.term !== role.term;
    if (mustCatchUp) await this.#node.catchUp(role.kind === 'leader' ? role.term : undefined);
    return head;
  }

  /** Returns the entries applied since a record, or undefined if this node no longer has them or is behind it. */
  #entriesAfter({ position: savedPosition }: Head): Uint8Array[] | undefined {
    const entries = this.#machine.buffer.borrowEntriesAfter(savedPosition);
    if (entries?.length !== 0) return entries;
    // Without entries in between, the record must describe exactly the current state.
    const { hash, revision } = this.#machine.position;
    return hash === savedPosition.hash && revision === savedPosition.revision ? entries : undefined;
  }

  /** Appends a record, and starts a background snapshot if one is due. Returns false if another node appended first. */
  async #appendEntries(
    entries: Uint8Array[],
    { isReleased = false, isCheckpoint: isRequested, changesKey = false }: UploadOptions,
  ): Promise<boolean> {
    const machine = this.#machine;
    const { weight, position: savedPosition } = this.head!;
    const isDue = this.#needsCheckpointRetry || isCheckpointDue(weight, machine.sizeBytes);
    const isCheckpoint = !this.checkpoint && !isReleased && (isRequested || isDue);
    const position = entries.length > 0 ? machine.position : savedPosition;
    // Open the snapshot before the first `await`, so that it matches the record's state exactly.
    const snapshotView = isCheckpoint ? machine.snapshot() : undefined;
    let isAdded = false;
    try {
      isAdded = await this.#append({
        timeMs: this.#node.nowMs(),
        position,
        entries,
        isReleased,
        isCheckpoint,
        changesKey,
      });
    } finally {
      if (!isAdded) snapshotView?.close();
    }
    if (isAdded && snapshotView) this.checkpoint = this.#uploadCheckpoint(snapshotView, this.head!);
    return isAdded;
  }

  async #uploadCheckpoint(snapshotView: ReturnType<BufferingMachine['snapshot']>, head: Head): Promise<void> {
    const { archive } = this.#chain;
    let failure: Error | undefined;
    try {
      const snapshot = await archive
        .upload(snapshotView.chunks(), head.timeMs, head)
        .finally(() => snapshotView.close());
      await archive.publishCheckpoint(head, snapshot);
    } catch (error) {
      failure = error as Error;
    }
    this.#needsCheckpointRetry = failure !== undefined;
    this.checkpoint = undefined;
    this.#node.onCheckpoint(failure);
  }

  /** Uploads the whole state, and then appends a record that refers to it. Returns whether the record was added. */
  async #appendSnapshot({ isReleased = false, changesKey = false }: UploadOptions): Promise<boolean> {
    const { archive, missingObject } = this.#chain;
    const gapReason = this.head && `this node no longer has the entries that follow ${formatTime(this.head.timeMs)}`;
    const reason = missingObject
      ? `the backup has lost ${missingObject}`
      : (gapReason ?? 'the backup location was empty');
    // Wait for any previous snapshot, because each open snapshot holds memory.
    await this.checkpoint;
    // Rejects if the object store ignores conditional writes.
    await archive.probe();
    if (!this.#machine.isIntact) return false;
    const { position } = this.#machine;
    const timeMs = this.#node.nowMs();
    const snapshotView = this.#machine.snapshot();
    const snapshot = await archive
      .upload(snapshotView.chunks(), timeMs, changesKey ? undefined : this.head)
      .finally(() => snapshotView.close());
    if (!(await this.#append({ timeMs, position, snapshot, isReleased, changesKey }))) return false;
    this.#logger.warn({}, `uploaded a snapshot to ${archive.url}, because ${reason}`);
    await archive.publishCheckpoint(this.head!, snapshot);
    this.#chain.missingObject = undefined;
    this.#node.onCheckpoint();
    return true;
  }

  /** Appends a record. Returns false if another node appended one first. */
  async #append(addition: Omit<RecordDraft, 'cluster' | 'term'>): Promise<boolean> {
    const { takeoverMs } = this.#node;
    const cluster = this.#node.cluster()!;
    assert(!this.head || this.head.cluster === cluster, 'only a claim may follow the record of another cluster');
    const addresses = this.#node.addresses(cluster);
    const writer = {
      cluster,
      // A follower has no leader term.
      term: this.#headTerm ?? 0,
      leader: this.id,
      takeoverMs,
      addresses,
      hosts: this.#node.hosts(),
    };
    const added = await this.#chain.archive.append(this.head, { ...addition, ...writer });
    if (!added) return false;
    this.head = added;
    this.#chain.advance(added);
    this.#machine.buffer.dropThrough(added.position.index);
    return true;
  }

  #foreignError(head: Head): ForeignBackupError {
    return new ForeignBackupError(this.#chain.archive.url, head, this.#node.cluster()!);
  }
}
