import { type Clock, inTime } from '#base';

const timeoutMs = 1_500;

/** Waits briefly for a request whose result is optional. Resolves to undefined if it fails or times out. */
export async function bestEffort<Result>(
  clock: Clock,
  request: Promise<Result> | undefined,
): Promise<Result | undefined> {
  return request && inTime(clock, timeoutMs, request, () => new Error('timed out')).catch(() => undefined);
}
