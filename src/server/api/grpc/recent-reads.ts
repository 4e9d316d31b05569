import { QueueMap } from '#base';
import { DcacheError, type Found, type SessionStamp } from '#protocol/commands';

/** The entries or the error of one read in a batch. Undefined if there was no memory for it. */
export type ReadResult = readonly (Found | undefined)[] | DcacheError | undefined;

interface StoredBatch {
  readonly sequence: number;
  readonly results: readonly ReadResult[];
  readonly bytes: number;
}

/** The approximate memory overhead per entry, excluding its value. */
const entryOverheadBytes = 256;
const maxBatchesPerSession = 256;

function estimateBytes(result: ReadResult): number {
  if (!result || result instanceof DcacheError) return entryOverheadBytes;
  let bytes = 0;
  for (const found of result) bytes += entryOverheadBytes + (found?.value.length ?? 0);
  return bytes;
}

/**
 * Keeps what recent batches have read, in case their responses are lost. A retry cannot repeat the reads, because the
 * batch's later writes have been applied. Unlike the results of writes, these results are not replicated.
 */
export class RecentReads {
  readonly #maxBytes: number;
  /** The batches by session ID, ordered by each session's latest `add`. */
  readonly #sessions = new QueueMap<number, readonly StoredBatch[]>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /**
   * Stores a batch's results, and drops the session's batches whose responses the client has received. Evicts the
   * oldest sessions while the size limit is exceeded.
   */
  add({ session, sequence, lowestUnanswered }: SessionStamp, results: readonly ReadResult[]): void {
    let bytes = 0;
    for (const result of results) bytes += estimateBytes(result);
    const unanswered = this.#remove(session).filter((batch) => batch.sequence >= lowestUnanswered);
    const batches = [...unanswered, { sequence, results, bytes }].slice(-maxBatchesPerSession);
    this.#sessions.set(session, batches);
    for (const batch of batches) this.#bytes += batch.bytes;
    while (this.#bytes > this.#maxBytes) this.#remove(this.#sessions.oldestKey()!);
  }

  /**
   * Returns a batch's stored results, after reserving memory for them with `admit`. Returns an empty array if the batch
   * is unknown, or if `admit` throws because there is no memory.
   */
  get({ session, sequence }: SessionStamp, admit: (bytes: number) => void): readonly ReadResult[] {
    const batch = this.#sessions.get(session)?.find((stored) => stored.sequence === sequence);
    if (!batch) return [];
    try {
      admit(batch.bytes);
      return batch.results;
    } catch {
      return [];
    }
  }

  /** Removes a session's batches and returns them. */
  #remove(session: number): readonly StoredBatch[] {
    const batches = this.#sessions.get(session) ?? [];
    this.#sessions.delete(session);
    for (const { bytes } of batches) this.#bytes -= bytes;
    return batches;
  }
}
