import { ArgumentError, checkKnownOptions, type Known, show } from '#base';
import { type Duration, toTimerMs } from '../arguments/duration.ts';
import { inNextTurn } from '../time/turn.ts';
import type { Confirmations } from './confirmations.ts';
import type { Host } from './host.ts';

export interface FlushOptions {
  /** Whether to wait until the connected peers have applied the changes. Default false. */
  readonly peers?: boolean | undefined;
  /** How long to wait for the peers. Default 1 s. */
  readonly timeout?: Duration | undefined;
}

/** The node state that `flushChanges` reads. */
export interface FlushSource extends Host {
  readonly confirmations: Confirmations;
}

const optionNames: Known<FlushOptions> = { peers: true, timeout: true };
const defaultTimeoutMs = 1_000;

/** Returns how long to wait for the peers, or undefined if the options do not ask for that. */
export function resolveFlush(options: FlushOptions): number | undefined {
  checkKnownOptions(options, optionNames, 'flush');
  const { peers = false, timeout } = options;
  if (typeof peers !== 'boolean') throw new ArgumentError(`peers must be true or false, got ${show(peers)}`);
  if (!peers && timeout !== undefined) throw new ArgumentError('the timeout of flush requires peers: true');
  return peers ? toTimerMs(timeout ?? defaultTimeoutMs, 'timeout', { minMs: 1 }) : undefined;
}

/** Sends the pending changes. With `timeoutMs`, also waits for the peers, and returns whether all have applied them. */
export async function flushChanges(source: FlushSource, timeoutMs: number | undefined): Promise<boolean> {
  if (!source.network.isShared) return true;
  if (source.isClosed) return timeoutMs === undefined;
  if (timeoutMs !== undefined) return source.confirmations.confirm(timeoutMs);
  source.flush();
  // Some Redis clients write their commands only in the next turn.
  await new Promise<void>(inNextTurn);
  return true;
}
