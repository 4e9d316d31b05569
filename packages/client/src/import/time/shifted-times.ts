import { CollectionType, item } from '@dcache/base';
import { type ValuePart, visitDump } from '@dcache/protocol';

/** An expiry time of the source, by the clock of the cluster. */
export function shifted(timeMs: number, shiftMs: number): number {
  return Math.max(1, Math.min(timeMs + shiftMs, Number.MAX_SAFE_INTEGER));
}

/** As `visitDump`, with the expiry times of fields by the clock of the cluster. */
export function visitShifted(payload: Uint8Array, shiftMs: number, visit: (part: ValuePart) => void): boolean {
  return visitDump(payload, (part) => visit(shiftedPart(part, shiftMs)));
}

export function shiftedPart(part: ValuePart, shiftMs: number): ValuePart {
  if (shiftMs === 0 || !('items' in part) || part.collection !== CollectionType.hash) return part;
  const items = part.items.map(({ member, value, score }) => item(member, value, score && shifted(score, shiftMs)));
  return { collection: part.collection, items };
}
