import { DcacheError } from '#protocol/commands';

/** A position in the change stream, valid on every node: after the `count`-th change of log entry `index`. */
export interface Position {
  readonly index: number;
  readonly count: number;
}

/** A special `count` for the position after an entry's last change. */
export const wholeEntry = 0xffffffff;

/** Whether `a` is before `b`. */
export function isBefore(a: Position, b: Position): boolean {
  return a.index < b.index || (a.index === b.index && a.count < b.count);
}

/** Formats a position as `CLUSTER-INDEX` after a whole entry, or as `CLUSTER-INDEX-COUNT` within an entry. */
export function formatPosition(cluster: string, { index, count }: Position): string {
  return count === wholeEntry ? `${cluster}-${index}` : `${cluster}-${index}-${count}`;
}

/** Parses the output of `formatPosition`. Throws `bad-argument` if it is malformed or comes from another cluster. */
export function parsePosition(text: string, cluster: string): Position {
  const [, positionCluster, index, count] = /^([0-9a-f]{16})-(\d{1,16})(?:-(\d{1,10}))?$/.exec(text) ?? [];
  if (positionCluster === undefined)
    throw new DcacheError(
      'bad-argument',
      `invalid position ${JSON.stringify(text.slice(0, 80))}; use a position from this cluster's watch events`,
    );
  if (positionCluster !== cluster)
    throw new DcacheError(
      'bad-argument',
      `the position ${text} is from cluster ${positionCluster}, but this is cluster ${cluster}: read the current values, and start a watch without a position`,
    );
  return { index: Number(index), count: count === undefined ? wholeEntry : Number(count) };
}
