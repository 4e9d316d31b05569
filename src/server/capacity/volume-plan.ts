/*
 * Pure functions that divide a volume among two snapshots and the log (docs/design/capacity.md#the-volume). The ceiling
 * is the cap that disk space imposes on the memory limit.
 */

import type { VolumeSpace } from '../log/volume.ts';

/** The ceiling is raised only if the new ceiling would exceed the current memory limit by more than this factor. */
const minRaiseFactor = 1.1;

const mib = 1_048_576;
const unlimited = Number.POSITIVE_INFINITY;
/** If this much space is free in addition to two snapshots, the volume imposes no limit. */
const ampleBytes = 2_048 * mib;
/** A cache's memory limit is lowered only once its data is this close to the volume's capacity. */
const ceilingMarginBytes = 256 * mib;
/** The fraction of the volume's capacity used as a memory limit. The margin absorbs small changes in free space. */
const limitShare = 0.9;

export interface VolumeFacts extends VolumeSpace {
  /** The size of one log file. */
  readonly segmentBytes: number;
  /** The current size of the data. */
  readonly liveBytes: number;
  /** The size of the data that cannot be evicted. Defined only if the eviction policy may evict any key. */
  readonly keptBytes: number | undefined;
  /** The lower bound for the ceiling: a quarter of the data size before disk space first reduced the limit. */
  readonly floorBytes?: number;
  /** The memory limit that is in effect. */
  readonly maxBytes: number;
  /** How much data each voter's volume can hold, as announced through gossip. See `VolumePlan.dataBytes`. */
  readonly voterBytes: readonly number[];
  /** Whether clients are trying to add data. If not, a temporary shortage can pass without any eviction. */
  readonly hasDemand: boolean;
}

export interface VolumePlan {
  /** How much data this volume can hold. Infinity if space is ample. */
  readonly dataBytes: number;
  /** The space available for log entries. */
  readonly logBytes: number;
  /** The data size above which the leader rejects further growth. */
  readonly gateBytes: number;
  /** The limit that this node warns about. Infinity if the memory limit is reached first. */
  readonly warningBytes: number;
  /**
   * The highest memory limit that lets a cache evict keys before a full volume forces it to reject writes. Undefined
   * means that the previous ceiling still applies.
   */
  readonly ceilingBytes: number | undefined;
}

/** Derives the limits for the data and the log from the measured disk space. */
export function planVolume(facts: VolumeFacts): VolumePlan {
  const { freeBytes, segmentBytes, liveBytes, keptBytes, maxBytes, voterBytes } = facts;
  const usableBytes = freeBytes > 2 * liveBytes + ampleBytes ? unlimited : facts.usableBytes;
  const dataBytes = maxDataBytes(usableBytes, segmentBytes);
  // Reserve three segments: the oldest, the current and the spare may hold almost no live entries.
  const logBytes = Math.max(3 * segmentBytes, usableBytes - 2 * liveBytes - 3 * segmentBytes);
  // The log shrinks as the data grows, so free space matters only if the next snapshot does not fit now.
  const localCapacityBytes = freeBytes < liveBytes ? Math.min(dataBytes, freeBytes) : dataBytes;
  const capacityBytes = voterBytes.length > 1 ? majorityLimit(voterBytes) : localCapacityBytes;
  // A disk limit is irrelevant if the memory limit already keeps the data below it.
  const unlimitedIfUnreachable = (bytes: number): number =>
    bytes >= Math.max(maxBytes, liveBytes) ? unlimited : bytes;
  const targetBytes = floorToMib(limitShare * capacityBytes);

  // If other files have filled the volume, emptying the cache would not fix the problem, so reject writes instead.
  if (keptBytes === undefined || targetBytes <= Math.max(keptBytes, liveBytes / 4, facts.floorBytes ?? 0)) {
    const warningBytes = unlimitedIfUnreachable(Math.min(dataBytes, capacityBytes));
    const ceilingBytes = keptBytes === undefined ? unlimited : undefined;
    return { dataBytes, logBytes, gateBytes: unlimitedIfUnreachable(capacityBytes), warningBytes, ceilingBytes };
  }

  const common = {
    dataBytes,
    logBytes,
    warningBytes: dataBytes < capacityBytes ? unlimitedIfUnreachable(dataBytes) : unlimited,
  };
  // The memory limit fits the volume, so eviction alone keeps the data small enough.
  if (maxBytes <= capacityBytes)
    return {
      ...common,
      gateBytes: unlimited,
      ceilingBytes: targetBytes > minRaiseFactor * maxBytes ? targetBytes : undefined,
    };
  // Lower the limit when the data approaches the target. If that would evict keys, wait until clients need space.
  const shouldLowerLimit = targetBytes >= liveBytes ? targetBytes - liveBytes < ceilingMarginBytes : facts.hasDemand;
  // Keep accepting writes until the lower memory limit is in the log.
  const gateBytes = Math.max(capacityBytes, liveBytes + freeBytes / 2);
  return { ...common, gateBytes, ceilingBytes: shouldLowerLimit ? targetBytes : undefined };
}

/**
 * Returns the default memory limit for a volume with `usableBytes` of space, leaving room for snapshots and the log.
 */
export function defaultBytesFor(usableBytes: number, segmentBytes: number): number {
  return Math.max(mib, floorToMib(limitShare * maxDataBytes(usableBytes, segmentBytes)));
}

/** Returns the largest data size at which the old snapshot, the new snapshot and the log all fit. */
function maxDataBytes(usableBytes: number, segmentBytes: number): number {
  // The log gets a quarter of the volume, but between three and ten segments.
  const logBytes = Math.min(10 * segmentBytes, Math.max(3 * segmentBytes, usableBytes / 4));
  return Math.max(0, Math.floor((usableBytes - logBytes) / 2));
}

/** Returns the largest limit that a majority can meet, so that one small volume does not stop the cluster. */
function majorityLimit(limits: readonly number[]): number {
  return Float64Array.from(limits).sort()[Math.floor((limits.length - 1) / 2)]!;
}

function floorToMib(bytes: number): number {
  return mib * Math.floor(bytes / mib);
}
