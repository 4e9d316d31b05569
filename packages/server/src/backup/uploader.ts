import { type Addition, type Archive, BackupError, formatTime, type Head } from '@dcache/backup';
import { type Clock, type Logger, pause } from '@dcache/base';
import type { BufferingMachine } from './buffering-machine.js';

/** A snapshot is due when the records since the last one weigh this much, and twice as much as the state. In bytes. */
const minCheckpointWeight = 64 * 1_048_576;
/** Interval of the records that show a waiting successor that the upload goes on, in milliseconds. */
const signOfLifeMs = 1_000;

/** What the uploader needs to know of its node. */
export interface UploadingNode {
  cluster(): string;
  /** The Raft term in which this node leads. Undefined on a follower. */
  leaderTerm(): number | undefined;
  /** Resolves when this node has applied all committed entries. */
  catchUp(): Promise<void>;
  /** Log time. */
  nowMs(): number;
  /** Whether another cluster waits for the rest. */
  isAwaited(): boolean;
}

export interface Upload {
  /** The cluster takes no more writes. */
  readonly isReleased?: boolean;
  /** Adds a record even if nothing has changed. */
  readonly isForced?: boolean;
  /** Also uploads a snapshot, in the background. */
  readonly isCheckpoint?: boolean;
}

/** The backup belongs to another cluster. */
export class ForeignBackupError extends BackupError {
  /** That cluster has taken over from this one. */
  readonly isSuccessor: boolean;

  constructor(url: string, head: Head, own: string) {
    const isSuccessor = head.predecessors.includes(own);
    const whose = isSuccessor
      ? `cluster ${head.cluster} has taken over the backup ${url} from this cluster ${own}`
      : `${url} has the backup of cluster ${head.cluster}, and this is cluster ${own}`;
    super('foreign', whose);
    this.isSuccessor = isSuccessor;
  }
}

/** Returns the head, unless another cluster has written it. */
export function ownHead(archive: Archive, head: Head | undefined, cluster: string): Head | undefined {
  if (head && head.cluster !== cluster) throw new ForeignBackupError(archive.url, head, cluster);
  return head;
}

/**
 * Brings the backup to the state of this node. Committed entries are the same on all nodes, so any node may add those that follow the last
 * record, and a new leader continues where the old one has ended. If it lacks some of them, the leader uploads a snapshot instead.
 */
export class Uploader {
  /** The last record that this node has seen. */
  head: Head | undefined;
  /** The snapshot that is being uploaded beside the records. Never rejects. */
  checkpoint: Promise<void> | undefined;
  /** Called when that upload has ended. */
  onCheckpoint: (error?: Error) => void = () => {};
  readonly #archive: Archive;
  readonly #machine: BufferingMachine;
  readonly #node: UploadingNode;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The term in which this node has read or written `head` as the leader. In any other, it reads the head again. */
  #headTerm: number | undefined;
  #owesCheckpoint = false;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(archive: Archive, machine: BufferingMachine, node: UploadingNode, clock: Clock, logger: Logger) {
    this.#archive = archive;
    this.#machine = machine;
    this.#node = node;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Whether the backup is known to have all that this node has applied. */
  get isComplete(): boolean {
    return this.head !== undefined && this.head.position.index >= this.#machine.buffer.last.index;
  }

  /** Uploads run one after the other. Resolves with whether it has added a record. */
  upload(upload: Upload = {}): Promise<boolean> {
    const run = this.#queue.then(() => this.#upload(upload));
    this.#queue = run.catch(() => this.forgetHead());
    return run;
  }

  /** Another node may have added records. */
  forgetHead(): void {
    this.#headTerm = undefined;
  }

  async #upload(upload: Upload): Promise<boolean> {
    for (;;) {
      const term = this.#node.leaderTerm();
      if (term === undefined || term !== this.#headTerm)
        this.head = ownHead(this.#archive, await this.#archive.head(), this.#node.cluster());
      this.#headTerm = term;
      if ((term !== undefined || upload.isCheckpoint) && !this.#entries()) await this.#node.catchUp();
      if (!this.#machine.isIntact) return false;
      const entries = this.#entries();
      if (entries ? !this.#isNeeded(entries, upload) : this.#node.leaderTerm() === undefined) return false;
      if (await (entries ? this.#extend(entries, upload) : this.#replace(upload))) return true;
      this.forgetHead();
    }
  }

  /** The entries that lead from the backup to the state of this node. Undefined if it does not have them, or lags. */
  #entries(): Uint8Array[] | undefined {
    const saved = this.head?.position;
    const entries = saved && this.#machine.buffer.after(saved);
    if (!saved || entries?.length !== 0) return entries;
    const { hash, revision } = this.#machine.position;
    return hash === saved.hash && revision === saved.revision ? entries : undefined;
  }

  #isNeeded(entries: readonly Uint8Array[], { isReleased = false, isForced }: Upload): boolean {
    const head = this.head!;
    if (isForced || isReleased !== head.isReleased) return true;
    // After the release, keys still expire. The successor does that itself.
    return isReleased ? head.position.revision !== this.#machine.revision : entries.length > 0;
  }

  async #extend(entries: Uint8Array[], { isReleased = false, isCheckpoint: isAsked }: Upload): Promise<boolean> {
    const machine = this.#machine;
    const { weight, position: saved } = this.head!;
    const isDue = this.#owesCheckpoint || weight >= Math.max(minCheckpointWeight, 2 * machine.sizeBytes);
    const isCheckpoint = !this.checkpoint && !isReleased && (isAsked || isDue);
    const position = entries.length > 0 ? machine.position : saved;
    const view = isCheckpoint ? machine.snapshot() : undefined;
    let isAdded = false;
    try {
      isAdded = await this.#append({ timeMs: this.#node.nowMs(), position, entries, isReleased, isCheckpoint });
    } finally {
      if (!isAdded) view?.close();
    }
    if (!isAdded) return false;
    machine.buffer.dropThrough(position.index);
    if (view) this.checkpoint = this.#uploadCheckpoint(view, this.head!);
    return true;
  }

  async #uploadCheckpoint(view: ReturnType<BufferingMachine['snapshot']>, head: Head): Promise<void> {
    let failure: Error | undefined;
    try {
      const snapshot = await this.#archive.upload(view.chunks(), head.timeMs).finally(() => view.close());
      await this.#archive.announce(head, snapshot);
    } catch (error) {
      failure = error as Error;
    }
    this.#owesCheckpoint = failure !== undefined;
    this.checkpoint = undefined;
    this.onCheckpoint(failure);
  }

  async #replace({ isReleased = false }: Upload): Promise<boolean> {
    this.#checkMayReplace();
    // Each open snapshot holds memory.
    await this.checkpoint;
    await this.#archive.probe();
    if (!this.#machine.isIntact) return false;
    const [{ position }, timeMs, view] = [this.#machine, this.#node.nowMs(), this.#machine.snapshot()];
    const ended = new AbortController();
    const showing = this.#showLife(ended.signal);
    const snapshot = await this.#archive.upload(view.chunks(), timeMs).finally(() => {
      view.close();
      ended.abort();
      return showing;
    });
    if (!(await this.#append({ timeMs, position, snapshot, isReleased }))) return false;
    this.#machine.buffer.dropThrough(position.index);
    await this.#archive.announce(this.head!, snapshot);
    this.onCheckpoint();
    return true;
  }

  /** A backup that is ahead of a leader has writes that the cluster has lost, or comes from a copy of the cluster's disks. */
  #checkMayReplace(): void {
    const { head } = this;
    if (!head) return;
    const isAhead = head.position.index >= this.#machine.buffer.startIndex;
    if (head.term >= this.#node.leaderTerm()! + (isAhead ? 0 : 1))
      throw new BackupError(
        'foreign',
        `${this.#archive.url} has a later history of cluster ${head.cluster} than this node; if this is a copy of that cluster, give it a --backup of its own`,
      );
    const time = formatTime(head.timeMs);
    this.#logger.warn(
      {},
      isAhead
        ? `the backup has writes that this cluster has lost, and continues without them; dcache-client backup-restore --at ${time} restores them`
        : `this node no longer has the entries that follow the backup of ${time}, so it uploads a snapshot`,
    );
  }

  /** Never rejects: the record of the snapshot meets the same fault. */
  async #showLife(signal: AbortSignal): Promise<void> {
    for (;;) {
      await pause(this.#clock, signOfLifeMs, signal);
      if (signal.aborted) return;
      if (this.head && this.#node.isAwaited())
        await this.#append({ timeMs: 0, position: this.head.position }).catch(() => {});
    }
  }

  async #append(addition: Omit<Addition, 'cluster' | 'term'>): Promise<boolean> {
    const writer = { cluster: this.#node.cluster(), term: this.#headTerm ?? 0 };
    const added = await this.#archive.append(this.head, { ...addition, ...writer });
    if (added) this.head = added;
    return added !== undefined;
  }
}
