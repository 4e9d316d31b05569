import { randomUUID } from 'node:crypto';
import { type Addition, BackupError, formatTime, type Head } from '@dcache/backup';
import type { Logger } from '@dcache/base';
import type { BufferingMachine } from './buffering-machine.js';
import type { Chain } from './chain.js';

/** A snapshot is due when the records since the last one weigh this much, and twice as much as the state. In bytes. */
const minCheckpointWeight = 16 * 1_048_576;

/** What the uploader needs to know of its node. */
export interface UploadingNode {
  cluster(): string | undefined;
  /** The Raft term in which this node leads. Undefined on a follower and on a standby. */
  leaderTerm(): number | undefined;
  /** Resolves when this node has applied all entries that were committed at the call. On a leader, this proves that it still leads. */
  catchUp(): Promise<void>;
  /** Log time. */
  nowMs(): number;
  readonly takeoverMs: number;
}

export interface Upload {
  /** The cluster takes no more writes. */
  readonly isReleased?: boolean;
  /** Adds a record even if nothing has changed. */
  readonly isForced?: boolean;
  /** Also uploads a snapshot, in the background. */
  readonly isCheckpoint?: boolean;
  /** No leader will follow, so even a follower may upload a snapshot in place of missing entries. */
  readonly isFailover?: boolean;
}

/** The last record belongs to another cluster, or to another history of this one. `fateOf` decides what follows. */
export class ForeignBackupError extends BackupError {
  constructor(url: string, { cluster, predecessors }: Head, own: string) {
    const whose = predecessors.includes(own)
      ? `cluster ${cluster} has taken over the backup ${url} from this cluster ${own}`
      : `${url} has the backup of cluster ${cluster}, and this is cluster ${own}`;
    const later = `${url} has a later history of cluster ${own} than this node, whose data is a copy or lacks its end`;
    super('foreign', cluster === own ? later : whose);
  }
}

/**
 * Brings the backup to the state of this node. Committed entries are the same on all nodes, so any node may add those that follow the last
 * record, and a new leader continues where the old one has ended. If it lacks some of them, the leader uploads a snapshot instead.
 *
 * Adding a record does not show whether the earlier objects still exist. The audit does, and sets `Chain.missing`.
 */
export class Uploader {
  /** The last record that this node has written, or has accepted as one of its own cluster. */
  head: Head | undefined;
  /** As in `BackupView`. */
  hasDiverged = false;
  /** The snapshot that is being uploaded beside the records. Never rejects. */
  checkpoint: Promise<void> | undefined;
  /** Called when that upload has ended. */
  onCheckpoint: (error?: Error) => void = () => {};
  /** Called before each upload, with the last record if a snapshot will replace it although this node cannot find it in its history. */
  onCompared: (unproven: Head | undefined) => void = () => {};
  readonly #chain: Chain;
  readonly #machine: BufferingMachine;
  readonly #node: UploadingNode;
  readonly #logger: Logger;
  readonly #id = randomUUID();
  /** The term in which this node has read or written `head` as the leader. In any other, it reads the head again. */
  #headTerm: number | undefined;
  #owesCheckpoint = false;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(chain: Chain, machine: BufferingMachine, node: UploadingNode, logger: Logger) {
    this.#chain = chain;
    this.#machine = machine;
    this.#node = node;
    this.#logger = logger;
  }

  /** Whether the backup is known to have all that this node has applied. */
  get isComplete(): boolean {
    return !this.#chain.missing && (this.head?.position.index ?? -1) >= this.#machine.buffer.last.index;
  }

  /** Uploads run one after the other. Resolves with whether it has added a record. */
  upload(upload: Upload = {}): Promise<boolean> {
    const run = this.#queue.then(() => this.#upload(upload));
    // The record may have got in although its request has failed.
    this.#queue = run.catch(() => (this.#headTerm = undefined));
    return run;
  }

  async #upload(upload: Upload): Promise<boolean> {
    const [chain, node] = [this.#chain, this.#node];
    for (; ; this.#headTerm = undefined) {
      const term = node.leaderTerm();
      // A successor may have pruned the missing object.
      if (term === undefined || term !== this.#headTerm || chain.missing) await chain.read();
      const { head } = chain;
      if (head && head.cluster !== node.cluster()) throw this.#foreign(head);
      // After the read, so that every record of this history is in the log of this node.
      if (term === undefined ? upload.isCheckpoint : head?.hash !== this.head?.hash || head?.term !== term)
        await node.catchUp();
      if (node.leaderTerm() !== term) continue;
      if (!this.#machine.isIntact) return false;
      const entries = head && this.#entriesAfter(head);
      const isAhead = head !== undefined && !entries && !this.#precedesBuffer(head);
      // A follower may lag, so only a leader can tell that a record is not in its history.
      if (head && term !== undefined && (isAhead || this.#isOfRival(head, term))) {
        this.hasDiverged = true;
        throw this.#foreign(head);
      }
      [this.head, this.#headTerm] = [head, term];
      if (isAhead || (term === undefined && !entries && !upload.isFailover)) return false;
      this.onCompared(entries ? undefined : head);
      if (entries && !chain.missing) {
        if (!this.#isNeeded(entries, upload)) return false;
        if (await this.#extend(entries, upload)) return true;
      } else if (await this.#replace(upload)) return true;
    }
  }

  /** The entries that lead from a record to the state of this node. Undefined if it does not have them, or lags. */
  #entriesAfter({ position: saved }: Head): Uint8Array[] | undefined {
    const entries = this.#machine.buffer.after(saved);
    if (entries?.length !== 0) return entries;
    const { hash, revision } = this.#machine.position;
    return hash === saved.hash && revision === saved.revision ? entries : undefined;
  }

  /** Whether a record is older than all entries that this node still has. Only then may a snapshot replace its state. */
  #precedesBuffer({ position }: Head): boolean {
    const { start } = this.#machine.buffer;
    return position.index < start.index && position.stampMs <= start.stampMs;
  }

  /** Raft has one leader in a term. So another one in this or a later term leads a copy of the cluster, even if no write differs yet. */
  #isOfRival({ term, leader = this.#id }: Head, own: number): boolean {
    return term > own || (term === own && leader !== this.#id);
  }

  #isNeeded(entries: readonly Uint8Array[], { isReleased = false, isForced }: Upload): boolean {
    const head = this.head!;
    // Each leader adds a record, so that an idle copy finds its rival.
    if (isForced || head.term < (this.#headTerm ?? 0)) return true;
    // Only a leader takes a release back.
    if (isReleased !== head.isReleased && this.#headTerm !== undefined) return true;
    // After the release, keys still expire. The successor does that itself.
    return head.isReleased ? head.position.revision !== this.#machine.revision : entries.length > 0;
  }

  async #extend(entries: Uint8Array[], { isReleased = false, isCheckpoint: isAsked }: Upload): Promise<boolean> {
    const machine = this.#machine;
    const { weight, position: saved } = this.head!;
    const isDue = this.#owesCheckpoint || weight >= Math.max(minCheckpointWeight, 2 * machine.sizeBytes);
    const isCheckpoint = !this.checkpoint && !isReleased && (isAsked || isDue);
    const position = entries.length > 0 ? machine.position : saved;
    // Before the first `await`, so that the snapshot has exactly the state of the record.
    const view = isCheckpoint ? machine.snapshot() : undefined;
    let isAdded = false;
    try {
      isAdded = await this.#append({ timeMs: this.#node.nowMs(), position, entries, isReleased, isCheckpoint });
    } finally {
      if (!isAdded) view?.close();
    }
    if (isAdded && view) this.checkpoint = this.#uploadCheckpoint(view, this.head!);
    return isAdded;
  }

  async #uploadCheckpoint(view: ReturnType<BufferingMachine['snapshot']>, head: Head): Promise<void> {
    const { archive } = this.#chain;
    let failure: Error | undefined;
    try {
      await archive.announce(head, await archive.upload(view.chunks(), head.timeMs).finally(() => view.close()));
    } catch (error) {
      failure = error as Error;
    }
    this.#owesCheckpoint = failure !== undefined;
    this.checkpoint = undefined;
    this.onCheckpoint(failure);
  }

  async #replace({ isReleased = false }: Upload): Promise<boolean> {
    const { archive, missing } = this.#chain;
    const after = this.head && `this node no longer has the entries that follow ${formatTime(this.head.timeMs)}`;
    const why = missing ? `the backup has lost ${missing}` : (after ?? 'the place was empty');
    // Each open snapshot holds memory.
    await this.checkpoint;
    await archive.probe();
    if (!this.#machine.isIntact) return false;
    const [{ position }, timeMs, view] = [this.#machine, this.#node.nowMs(), this.#machine.snapshot()];
    const snapshot = await archive.upload(view.chunks(), timeMs).finally(() => view.close());
    if (!(await this.#append({ timeMs, position, snapshot, isReleased }))) return false;
    this.#logger.warn({}, `uploaded a snapshot to ${archive.url}, because ${why}`);
    await archive.announce(this.head!, snapshot);
    this.#chain.missing = undefined;
    this.onCheckpoint();
    return true;
  }

  /** Returns false if another node was first. */
  async #append(addition: Omit<Addition, 'cluster' | 'term'>): Promise<boolean> {
    const { takeoverMs } = this.#node;
    const writer = { cluster: this.#node.cluster()!, term: this.#headTerm ?? 0, leader: this.#id, takeoverMs };
    const added = await this.#chain.archive.append(this.head, { ...addition, ...writer });
    if (!added) return false;
    this.head = added;
    this.#chain.advance(added);
    this.#machine.buffer.dropThrough(added.position.index);
    return true;
  }

  #foreign(head: Head): ForeignBackupError {
    return new ForeignBackupError(this.#chain.archive.url, head, this.#node.cluster()!);
  }
}
