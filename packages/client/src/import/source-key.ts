import { CollectionType, item } from '@dcache/base';
import { type KeyHead, type ServerError, type ValuePart, visitDump } from '@dcache/protocol';

/** A key as the source has it now. `payload` is null if it is missing. `expiresAtMs` is by the clock of the cluster. */
export interface SourceKey extends KeyHead {
  readonly payload: Uint8Array | ServerError | null;
  /** What must be added to the expiry times in the payload. */
  readonly shiftMs: number;
}

/** An expiry time of the source, by the clock of the cluster. */
export function shifted(timeMs: number, shiftMs: number): number {
  return Math.max(1, Math.min(timeMs + shiftMs, Number.MAX_SAFE_INTEGER));
}

/** As `visitDump`, with the expiry times of fields by the clock of the cluster. */
export function visitShifted(payload: Uint8Array, shiftMs: number, visit: (part: ValuePart) => void): boolean {
  return visitDump(payload, (part) => {
    if (shiftMs === 0 || !('items' in part) || part.collection !== CollectionType.hash) return visit(part);
    const items = part.items.map(({ member, value, score }) => item(member, value, score && shifted(score, shiftMs)));
    visit({ collection: part.collection, items });
  });
}
