const inspections: ReadonlySet<string> = new Set(
  'object memory type exists watch ttl pttl expiretime pexpiretime'.split(' '),
);

/**
 * Whether a command only inspects its keys. As in Redis, such a command does not protect them from eviction, and does
 * not count for OBJECT FREQ.
 */
export function isInspection(name: string): boolean {
  return inspections.has(name);
}
