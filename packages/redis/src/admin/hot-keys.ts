import { RespError } from '@dcache/protocol/commands';
import type { Arguments, RespServer } from '../command/command.js';

/** The setting of CONFIG that turns the counting of `KeyFrequencies` on. Redis does not have it. */
export const frequencySetting = 'track-key-frequency';

type Parts = Pick<RespServer, 'data' | 'metrics' | 'clock'>;

/** The closest eviction policy of Redis. Programs that must not lose keys ask for it. */
export function policyOf({ data, metrics }: Parts): string {
  if (data.eviction === 'none') return 'noeviction';
  return metrics.frequencies.isOn ? 'allkeys-lfu' : 'allkeys-lru';
}

/** Whether uses are counted after `maxmemory-policy` is set. Throws a `RespError` if the policy evicts other keys than this node may. */
export function countsWith(policy: string, { data }: Parts): boolean {
  const name = policy.toLowerCase();
  if (data.eviction !== 'none' && ['allkeys-lfu', 'allkeys-lru'].includes(name)) return name === 'allkeys-lfu';
  const advice = `: --eviction decides what is evicted. For OBJECT FREQ, set ${frequencySetting} to yes`;
  throw new RespError(`can't set immutable config${name.endsWith('-lfu') ? advice : ''}`);
}

export function setCounting(isOn: boolean, { metrics, clock }: Parts): void {
  if (isOn) metrics.frequencies.start(clock);
  else metrics.frequencies.stop();
}

/** Implements OBJECT FREQ for a key that exists. Throws a `RespError`. */
export function frequencyOf([, , key]: Arguments, { metrics }: Parts): number {
  if (metrics.frequencies.isOn) return metrics.frequencies.countOf(key!);
  throw new RespError(
    `ERR An LFU maxmemory policy is not selected, access frequency not tracked. Turn it on with CONFIG SET ${frequencySetting} yes`,
  );
}
