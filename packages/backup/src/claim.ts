import { type Clock, pause } from '@dcache/base';
import type { Addition, Archive, Head } from './archive.js';

/** How long a new writer waits for one that does not answer, in milliseconds. */
export const defaultTakeoverMs = 10_000;
/** Interval at which a new writer polls for the answer, in milliseconds. */
const pollMs = 100;
/** One poll counts as this much silence at most, in milliseconds. A storage that stalls this node may stall the writer, too. */
const maxStepMs = 1_000;
/** A writer that goes on without giving way gets this many times `takeoverMs`. */
const maxWaits = 30;

export interface Claim {
  readonly cluster: string;
  readonly takeoverMs: number;
  /** Reads what is new in the backup. Returns its last record, or undefined for an empty place. */
  readonly follow: () => Promise<Head | undefined>;
  /** Returns the first record of the new writer. Called again if another writer was first. */
  readonly begin: (head: Head | undefined) => Promise<Addition>;
  /** Called when the new writer begins to wait for this cluster. */
  readonly onWait?: (cluster: string) => void;
  /** Whether a writer that has not released the backup in time may be replaced. Default: yes. */
  readonly mayReplace?: (head: Head) => boolean;
  /** Default: that of the machine, with timers that keep the process alive. */
  readonly clock?: Pick<Clock, 'after' | 'monotonicMs'>;
}

const processClock: NonNullable<Claim['clock']> = {
  monotonicMs: () => performance.now(),
  after: (delayMs, run) => {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
};

/**
 * Makes a cluster the writer of a backup (docs/design/failover.md#handover). It asks the present writer to give way, and waits for a released record, or until it has
 * seen no sign of life for `takeoverMs`. Then it creates the next record. The old writer can only add that same object, so it is shut out.
 *
 * It reads the backup before it asks. So the old writer serves meanwhile, and is not disturbed by a new one that cannot start.
 */
export async function claim(archive: Archive, options: Claim): Promise<Head> {
  const { cluster, takeoverMs, follow, begin, onWait, clock = processClock } = options;
  await archive.probe();
  let head = await follow();
  /** The writer that was asked, and when. */
  let asked: { readonly writer: string | undefined; readonly atMs: number } | undefined;
  let heartbeat: string | undefined;
  let silentMs = 0;
  for (;;) {
    if (!asked || asked.writer !== head?.cluster) {
      await archive.request(cluster);
      asked = { writer: head?.cluster, atMs: clock.monotonicMs() };
      if (head && !head.isReleased) onWait?.(head.cluster);
    }
    const nowMs = clock.monotonicMs();
    const isLate = silentMs >= takeoverMs || nowMs - asked.atMs >= maxWaits * takeoverMs;
    if (!head || head.isReleased || (isLate && options.mayReplace?.(head) !== false)) {
      const own = await appendFirst(archive, head, await begin(head));
      if (own) return own;
    } else {
      await pause(clock, isLate ? maxStepMs : pollMs);
      const reads = [archive.requester(), archive.signal('heartbeat'), archive.has(head.sequence + 1)] as const;
      const [requester, heard, hasNext] = await Promise.all(reads);
      // The writer deletes a request that it takes for abandoned, and a standby that has resumed overwrites one.
      if (!isRequest(requester, head)) await archive.request(cluster);
      silentMs = heard === heartbeat ? silentMs + Math.min(maxStepMs, clock.monotonicMs() - nowMs) : 0;
      heartbeat = heard;
      if (!hasNext) continue;
    }
    head = await follow();
    silentMs = 0;
  }
}

/**
 * The claim of a standby, which has already found that the writer of the record with this hash is gone. It asks nobody: otherwise two
 * instances would take the backup from each other for ever. Returns undefined if another record has followed meanwhile.
 */
export async function claimAfter(
  archive: Archive,
  hash: string | undefined,
  options: Claim,
): Promise<Head | undefined> {
  const head = await options.follow();
  const own = head?.hash === hash ? await appendFirst(archive, head, await options.begin(head)) : undefined;
  // Replaces the request of an instance that has died. If that stays, it costs one pause of the writes, and no data.
  if (own) await archive.request(options.cluster).catch(() => {});
  return own;
}

/**
 * Undoes the claim of a cluster whose start has failed or was interrupted, so that the old writer need not wait for a
 * timeout. If the cluster has only added its first record after a release, it releases the backup again.
 */
export async function abandonClaim(archive: Archive, cluster: string): Promise<void> {
  const [requester, head] = await Promise.all([archive.requester(), archive.head()]);
  if (head?.cluster !== cluster) {
    if (requester === cluster) await archive.withdrawRequest();
    return;
  }
  if (head.term > 0 || head.isReleased) return;
  // After a crash, a release would hide the loss from the next instance.
  if (head.sequence > 1 && !(await archive.record(head.sequence - 1)).header.isReleased) return;
  await archive.append(head, { ...head, snapshot: undefined, isReleased: true });
}

/** Whether the object `handover` asks the writer to give way. It stays after a claim, so it can name a past or the present writer. */
export function isRequest(requester: string | undefined, head: Head): boolean {
  return requester !== undefined && requester !== head.cluster && !head.predecessors.includes(requester);
}

async function appendFirst(archive: Archive, head: Head | undefined, addition: Addition): Promise<Head | undefined> {
  const own = await archive.append(head, addition);
  if (own && addition.snapshot) await archive.announce(own, addition.snapshot);
  return own;
}
