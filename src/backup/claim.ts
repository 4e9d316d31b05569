import { type Clock, pause } from '#base';
import type { Archive, Head, RecordDraft } from './archive.ts';

/** How long a new writer waits for one that does not respond, in milliseconds. */
export const defaultTakeoverMs = 10_000;
/** Interval at which a new writer polls for the response, in milliseconds. */
const pollMs = 100;
/** Maximum silence counted per poll, because an object store that stalls this node may also stall the writer. */
const maxSilencePerPollMs = 1_000;
/** The slower poll interval that applies while `mayReplace` forbids replacing an overdue writer. */
const overduePollMs = 1_000;
/** A writer that stays active without releasing the backup is replaced after this many failover timeouts. */
const maxTakeoverPeriods = 30;

export interface ClaimOptions {
  /** The name of the cluster that wants to become the writer. */
  readonly cluster: string;
  /** The failover timeout: how long the current writer may be silent before it is replaced. */
  readonly takeoverMs: number;
  /** Reads any new records. Returns the last record, or undefined if the backup is empty. */
  readonly follow: () => Promise<Head | undefined>;
  /** Returns the first record of the new writer. Called again if another writer appends a record first. */
  readonly begin: (head: Head | undefined) => Promise<RecordDraft>;
  /** Called with the current writer's name when the new writer starts waiting for it. */
  readonly onWait?: (cluster: string) => void;
  /** Whether a writer that has not released the backup in time may be replaced. Default: yes. */
  readonly mayReplace?: (head: Head) => boolean;
  /** Default: the system clock, with timers that keep the process alive. */
  readonly clock?: Pick<Clock, 'after' | 'monotonicMs'>;
}

const processClock: NonNullable<ClaimOptions['clock']> = {
  monotonicMs: () => performance.now(),
  after: (delayMs, run) => {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
};

/**
 * Makes a cluster the writer of a backup (docs/design/failover.md#handover). It requests a handover, and waits until
 * the current writer releases the backup or has been silent for `takeoverMs`. It then creates the next record. This
 * fences the old writer, whose next record would have the same name.
 *
 * The backup is read before the request is made. The old writer therefore keeps serving during the download, and is not
 * disturbed by a new writer that cannot start.
 */
export async function claim(archive: Archive, options: ClaimOptions): Promise<Head> {
  const { cluster, takeoverMs, follow, begin, onWait, clock = processClock } = options;
  await archive.probe();
  let head = await follow();
  /** The writer that was asked, and when. */
  let request: { readonly writer: string | undefined; readonly atMs: number } | undefined;
  /** The last content of the writer's heartbeat object, which changes as long as the writer is alive. */
  let heartbeat: string | undefined;
  let silentMs = 0;
  for (;;) {
    if (!request || request.writer !== head?.cluster) {
      await archive.requestHandover(cluster);
      request = { writer: head?.cluster, atMs: clock.monotonicMs() };
      if (head && !head.isReleased) onWait?.(head.cluster);
    }
    const pollStartedAtMs = clock.monotonicMs();
    const isOverdue = silentMs >= takeoverMs || pollStartedAtMs - request.atMs >= maxTakeoverPeriods * takeoverMs;
    if (!head || head.isReleased || (isOverdue && options.mayReplace?.(head) !== false)) {
      const newHead = await appendFirst(archive, head, await begin(head));
      if (newHead) return newHead;
    } else {
      await pause(clock, isOverdue ? overduePollMs : pollMs);
      const reads = [
        archive.handoverRequester(),
        archive.readSignal('heartbeat'),
        archive.has(head.sequence + 1),
      ] as const;
      const [requester, latestHeartbeat, hasNext] = await Promise.all(reads);
      // Renew the request if the writer has deleted it as abandoned, or a resumed standby has overwritten it.
      if (!isPendingRequest(requester, head)) await archive.requestHandover(cluster);
      if (latestHeartbeat !== heartbeat) silentMs = 0;
      else silentMs += Math.min(maxSilencePerPollMs, clock.monotonicMs() - pollStartedAtMs);
      heartbeat = latestHeartbeat;
      if (!hasNext) continue;
    }
    // Another cluster has appended a record, so it is alive.
    head = await follow();
    silentMs = 0;
  }
}

/**
 * Claims the backup for a standby that has determined that the writer of the record with this hash is gone. It requests
 * no handover, or two instances could take the backup from each other forever. Returns undefined if another record has
 * been added in the meantime.
 */
export async function claimAfter(
  archive: Archive,
  hash: string | undefined,
  options: ClaimOptions,
): Promise<Head | undefined> {
  const head = await options.follow();
  const newHead = head?.hash === hash ? await appendFirst(archive, head, await options.begin(head)) : undefined;
  // Overwrite any request from a dead instance. If this fails, writes pause once, but no data is lost.
  if (newHead) await archive.requestHandover(options.cluster).catch(() => {});
  return newHead;
}

/**
 * Undoes the claim of a cluster whose start has failed or was interrupted, so that the old writer need not wait for a
 * timeout. If the cluster has only added its first record after a release, it releases the backup again.
 */
export async function abandonClaim(archive: Archive, cluster: string): Promise<void> {
  const [requester, head] = await Promise.all([archive.handoverRequester(), archive.head()]);
  if (head?.cluster !== cluster) {
    if (requester === cluster) await archive.withdrawRequest();
    return;
  }
  // The record that claims the backup has Raft term 0. A higher term means that the cluster has uploaded since then.
  const hasUploaded = head.term > 0;
  if (hasUploaded || head.isReleased) return;
  // If the previous writer did not release the backup, its last writes may be missing. Releasing the backup now would
  // make the next writer believe that it is complete.
  if (head.sequence > 1 && !(await archive.record(head.sequence - 1)).header.isReleased) return;
  await archive.append(head, { ...head, snapshot: undefined, isReleased: true });
}

/**
 * Whether the `handover` object is a pending request. It remains after a claim, so it may name a past or current
 * writer.
 */
export function isPendingRequest(requester: string | undefined, head: Head): boolean {
  return requester !== undefined && requester !== head.cluster && !head.predecessors.includes(requester);
}

/** Appends the new writer's first record, and publishes its snapshot. Returns undefined if it lost the race. */
async function appendFirst(archive: Archive, head: Head | undefined, draft: RecordDraft): Promise<Head | undefined> {
  const newHead = await archive.append(head, draft);
  if (newHead && draft.snapshot) await archive.publishCheckpoint(newHead, draft.snapshot);
  return newHead;
}
