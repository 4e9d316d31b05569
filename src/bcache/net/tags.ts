/**
 * The gossip tags in which a member announces its stream port, incarnation and protocol version. An incarnation
 * identifies one run of a node.
 */
export const portTag = 'bcache_port';
export const incarnationTag = 'bcache_inc';
export const protocolTag = 'bcache_protocol';

/**
 * Extracts the start time from an incarnation, which consists of that time in milliseconds followed by 8 random bits.
 */
export function startedMsOf(incarnation: string | undefined): number {
  return Math.floor((parseIncarnation(incarnation) ?? 0) / 256);
}

/** Parses an announced incarnation, which increases each time the node starts. */
export function parseIncarnation(incarnation: string | undefined): number | undefined {
  const start = Number.parseInt(incarnation ?? '', 36);
  return Number.isNaN(start) ? undefined : start;
}
