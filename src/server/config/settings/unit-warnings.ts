import { durationMs, missingUnitWarning, usualTtlMs } from '#base';
import type { EffectiveSetting } from './effective.ts';

/** The typical value assumed for a duration whose default is 0. */
const fallbackUsualMs = 10_000;

/** Returns a warning for each duration without a unit that was probably meant in seconds. */
export function unitWarnings(effective: readonly EffectiveSetting[]): string[] {
  return effective.flatMap(({ setting: { name, kind, byDefault = '0' }, written, source, place }) => {
    if (kind !== 'duration' || typeof written !== 'string') return [];
    const usualMs = durationMs(byDefault) || (name === 'default-ttl' ? usualTtlMs : fallbackUsualMs);
    return missingUnitWarning(source === 'flag' ? place : `--${name} (${place})`, written, usualMs) ?? [];
  });
}
