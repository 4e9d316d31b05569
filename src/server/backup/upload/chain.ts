import { type Archive, type Head, isDamage, isPendingRequest, NewerFormatError, originOf } from '#backup';

/** Evidence that `cluster` wrote record number `sequence` of the chain identified by `origin`. */
export interface WrittenRecord {
  readonly cluster: string;
  readonly origin: string;
  readonly sequence: number;
}

/** A node's view of the backup's chain of records. All tasks share it, so that they agree on who owns the backup. */
export class Chain {
  readonly archive: Archive;
  /** The last record. It is kept even if its object is deleted, so that an earlier writer does not appear current. */
  head: Head | undefined;
  /** Describes an object that a restore needs but that is missing or corrupt. If set, the next upload is a snapshot. */
  missingObject: string | undefined;
  /** The content of the `handover` object, which names the cluster that last requested a handover. */
  requester: string | undefined;
  /** Set while the last record is in a format that this version cannot read. In that case, `head` is out of date. */
  newerFormat: NewerFormatError | undefined;
  /** The number of polls that have succeeded. */
  pollCount = 0;
  /** A record that this cluster is known to have written, persisted by `origin-file.ts`. */
  ownRecord: WrittenRecord | undefined;
  /** The last cluster that `checkWrittenBy` found among a record's writers. */
  #knownWriter: string | undefined;

  constructor(archive: Archive) {
    this.archive = archive;
  }

  /**
   * Whether `cluster` has ever written to this backup. A positive result is cached, because a record lists only the
   * last 16 writers.
   */
  checkWrittenBy(cluster: string | undefined): boolean {
    if (cluster === undefined) return false;
    if (this.head?.cluster === cluster || this.head?.predecessors.includes(cluster)) this.#knownWriter = cluster;
    return this.#knownWriter === cluster || (this.ownRecord?.cluster === cluster && this.#hasOutgrown(this.ownRecord));
  }

  /** Whether the backup location has been empty for as long as this node has belonged to `cluster`. */
  hasAlwaysBeenEmpty(cluster: string | undefined): boolean {
    return this.pollCount > 0 && this.head === undefined && this.ownRecord?.cluster !== cluster;
  }

  /**
   * Whether the given record belongs to this chain, but is so old that the head may no longer list its writer. Checking
   * the origin is not enough, because an earlier copy of the backup has the same origin.
   */
  #hasOutgrown({ origin, sequence }: WrittenRecord): boolean {
    const { head } = this;
    return head !== undefined && originOf(head) === origin && head.sequence > sequence + head.predecessors.length;
  }

  /** Whether another cluster is asking the current writer for a handover. */
  get isRequested(): boolean {
    return this.head !== undefined && isPendingRequest(this.requester, this.head);
  }

  /**
   * Reads the handover request and, if `checksNext` is set, checks whether a record follows `head`. The head is reread
   * only after a change, because finding it requires a listing, which costs ten times as much as a read.
   *
   * Every new writer changes the handover request. A node therefore notices a new writer even if the node was paused
   * for so long that the record after `head` has been pruned.
   */
  async poll(checksNext: boolean): Promise<void> {
    const { archive, head } = this;
    const pendingHasNext = checksNext && head !== undefined ? archive.has(head.sequence + 1) : false;
    const [requester, hasNext] = await Promise.all([archive.handoverRequester(), pendingHasNext]);
    if (!head || this.newerFormat || hasNext || requester !== this.requester) await this.read();
    this.requester = requester;
    this.pollCount++;
  }

  /** Reads the last record from the object store, and detects whether the known head was lost or replaced. */
  async read(): Promise<void> {
    const cachedHead = this.head;
    const storedHead = await this.archive.head().catch(async (error) => {
      if (error instanceof NewerFormatError) this.newerFormat = error;
      // A damaged record that is newer than the known head may have been written by a successor.
      if (!cachedHead || !isDamage(error) || (await this.archive.lastSequence()) > cachedHead.sequence) throw error;
      return undefined;
    });
    this.newerFormat = undefined;
    if (cachedHead && (storedHead?.sequence ?? 0) <= cachedHead.sequence && storedHead?.hash !== cachedHead.hash) {
      // The known head is gone. Either an unrelated cluster has started a new chain here, or the record was lost.
      const isNewChain = storedHead && ![cachedHead.cluster, ...cachedHead.predecessors].includes(storedHead.cluster);
      if (isNewChain) this.head = storedHead;
      else this.missingObject = 'its last record';
    } else if (storedHead) this.advance(storedHead);
  }

  /** Updates `head`. Ignores older records, because responses can arrive out of order. */
  advance(head: Head): void {
    if (head.sequence > (this.head?.sequence ?? 0)) this.head = head;
  }
}
