import { durationMs, missingUnitWarning, usualTtlMs } from '@dcache/base';
import type { Effective } from './effective.js';

/** Warns of durations without a unit that were probably meant in seconds. */
export function unitWarnings(effective: readonly Effective[]): string[] {
  return effective.flatMap(({ setting: { name, kind, byDefault = '0' }, written, source, place }) => {
    if (kind !== 'duration' || typeof written !== 'string') return [];
    const usualMs = durationMs(byDefault) || (name === 'default-ttl' ? usualTtlMs : 10_000);
    return missingUnitWarning(source === 'flag' ? place : `--${name} (${place})`, written, usualMs) ?? [];
  });
}
