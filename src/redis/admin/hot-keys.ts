import { RespError } from '#protocol/commands';
import type { Arguments, RespServer } from '../command/command.ts';

/** The dcache-specific CONFIG setting that enables counting key accesses for OBJECT FREQ. */
export const frequencySetting = 'track-key-frequency';

type FrequencyContext = Pick<RespServer, 'metrics' | 'clock'>;

export function setFrequencyTracking(isOn: boolean, { metrics, clock }: FrequencyContext): void {
  if (isOn) metrics.frequencies.start(clock);
  else metrics.frequencies.stop();
}

/** Implements OBJECT FREQ for a key that exists. Throws a `RespError`. */
export function frequencyOf([, , key]: Arguments, { metrics }: FrequencyContext): number {
  if (metrics.frequencies.isOn) return metrics.frequencies.countOf(key!);
  throw new RespError(
    `ERR An LFU maxmemory policy is not selected, access frequency not tracked. Turn it on with CONFIG SET ${frequencySetting} yes`,
  );
}
