import { setTimeout as sleep } from 'node:timers/promises';
import type { Addition, Archive, Head } from './archive.js';

/** How long a new writer waits for one that does not answer, in milliseconds. */
export const defaultTakeoverMs = 10_000;
/** Interval at which a new writer looks for the answer, in milliseconds. */
const lookMs = 100;
/** A writer that goes on without giving way gets this many times `takeoverMs`. */
const maxWaits = 30;

export interface Takeover {
  readonly cluster: string;
  readonly takeoverMs: number;
  /** Reads what is new in the backup. Returns its last record, or undefined for an empty place. */
  readonly follow: () => Promise<Head | undefined>;
  /** Returns the first record of the new writer. Called again if another writer was first. */
  readonly begin: (head: Head | undefined) => Promise<Addition>;
  /** Called when the new writer begins to wait for this cluster. */
  readonly onWait?: (cluster: string) => void;
}

/**
 * Makes a cluster the writer of a backup (ADR 157). It asks the present writer to give way, and waits for a released record, or until no
 * record has arrived for `takeoverMs`. Then it creates the next record. The old writer can only add that same object, so it is shut out.
 *
 * It reads the backup before it asks. So the old writer serves meanwhile, and is not disturbed by a new one that cannot start.
 */
export async function takeOver(archive: Archive, takeover: Takeover): Promise<Head> {
  const { cluster, takeoverMs, follow, begin, onWait } = takeover;
  await archive.probe();
  let head = await follow();
  /** The writer that was asked, and when. */
  let asked: { readonly writer: string | undefined; readonly atMs: number } | undefined;
  let heardMs = 0;
  for (;;) {
    if (!asked || asked.writer !== head?.cluster) {
      await archive.request(cluster);
      heardMs = performance.now();
      asked = { writer: head?.cluster, atMs: heardMs };
      if (head && !head.isReleased) onWait?.(head.cluster);
    }
    const nowMs = performance.now();
    if (!head || head.isReleased || nowMs - heardMs >= takeoverMs || nowMs - asked.atMs >= maxWaits * takeoverMs) {
      const addition = await begin(head);
      const own = await archive.append(head, addition);
      if (own) {
        if (addition.snapshot) await archive.announce(own, addition.snapshot);
        return own;
      }
    } else {
      await sleep(lookMs);
      // The writer deletes a request that it takes for abandoned.
      if ((await archive.requester()) === undefined) await archive.request(cluster);
      if (!(await archive.has(head.sequence + 1))) continue;
    }
    head = await follow();
    heardMs = performance.now();
  }
}
