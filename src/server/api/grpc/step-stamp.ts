import type { SessionStamp } from '#protocol/commands';

/** The sequence numbers of the writes within batches start here, above any that a client reaches. */
const firstStepSequence = 2 ** 52;
/** The number of positions that each of a client's sequence numbers takes. It must be at least `maxBatchCalls`. */
const positionsPerSequence = 1_024;

/** Returns the stamp for one write of a batch. An external engine (`--engine`) deduplicates each write separately. */
export function stampOfStep(batch: SessionStamp, at: number): SessionStamp {
  return { ...batch, sequence: firstStepSequence + batch.sequence * positionsPerSequence + at };
}
