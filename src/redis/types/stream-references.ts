/** How trimming a stream treats the consumer groups that still refer to its entries. */
import type { Stream } from './stream-data.ts';
import { maxStreamId, type StreamId } from './stream-ids.ts';

/** KEEPREF keeps the groups' pending entries, DELREF removes them, and ACKED deletes only what no group needs. */
export const referenceModes: ReadonlySet<string> = new Set(['KEEPREF', 'DELREF', 'ACKED']);
export const modeSyntax = '[KEEPREF | DELREF | ACKED]';

/**
 * Removes up to `count` of the oldest entries, stopping at ID `to`. `mode` is one of `referenceModes`, and defaults to
 * KEEPREF. Returns how many entries were removed. The stream must have at least `count` entries up to `to`.
 */
export function removeOldest(stream: Stream, mode: string | undefined, count: number, to: StreamId): number {
  const groups = mode === 'ACKED' || mode === 'DELREF' ? stream.groups : [];
  if (mode === 'ACKED' && groups.length > 0) return removeAcknowledged(stream, count, to);
  // With DELREF, also remove the groups' pending entries. In all other cases, `groups` is empty here.
  let remaining = count;
  for (const id of groups.length > 0 ? stream.ids(0n, to) : []) {
    if (remaining-- === 0) break;
    for (const group of groups) {
      const pending = stream.pendingEntry(group, id);
      if (pending) stream.removePending(group, pending);
    }
  }
  stream.removeFirst(count);
  return count;
}

/** Like `removeOldest`, but removes only entries that every group has read and acknowledged. */
function removeAcknowledged(stream: Stream, count: number, to: StreamId): number {
  const { groups } = stream;
  const lowest = (ids: readonly StreamId[]): StreamId => ids.reduce((a, b) => (a < b ? a : b));
  const end = lowest([to, ...groups.map((group) => group.lastId)]);
  const firstPending = lowest(groups.map((group) => stream.pending(group, 0n, end, 1)[0]?.id ?? maxStreamId + 1n));
  // Everything before the first pending entry can be removed as a single range.
  let removed = Math.min(count, stream.countBetween(0n, lowest([end, firstPending - 1n])));
  if (removed > 0) stream.removeFirst(removed);
  for (const id of stream.ids(firstPending, end)) {
    if (removed === count) break;
    if (groups.some((group) => stream.pendingEntry(group, id))) continue;
    stream.removeEntry(id);
    removed++;
  }
  return removed;
}
