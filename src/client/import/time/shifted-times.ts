import { CollectionType, item } from '#base';
import { type ValuePart, visitDump } from '#protocol';

/** Converts a source expiry time to the target's clock. The result is at least 1, because 0 means no expiry. */
export function shiftTime(timeMs: number, shiftMs: number): number {
  return Math.max(1, Math.min(timeMs + shiftMs, Number.MAX_SAFE_INTEGER));
}

/** Like `visitDump`, but converts field expiry times to the target's clock. */
export function visitShifted(payload: Uint8Array, shiftMs: number, visit: (part: ValuePart) => void): boolean {
  return visitDump(payload, (part) => visit(shiftPart(part, shiftMs)));
}

/** Converts the expiry times of hash fields, which are held in `score`. Returns other parts unchanged. */
export function shiftPart(part: ValuePart, shiftMs: number): ValuePart {
  if (shiftMs === 0 || !('items' in part) || part.collection !== CollectionType.hash) return part;
  const items = part.items.map(({ member, value, score }) => item(member, value, score && shiftTime(score, shiftMs)));
  return { collection: part.collection, items };
}
