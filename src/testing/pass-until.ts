import type { HandClock } from './hand-clock.ts';
import { turn } from './turn.ts';

export interface PassOptions {
  /** Virtual time between two checks. Default 100. */
  readonly stepMs?: number;
  /** Virtual time after which the call rejects. Default 60,000. */
  readonly limitMs?: number;
}

/**
 * Advances a hand clock until `check` returns true, with one turn of the event loop after each step. It never sleeps, and
 * its limit is in virtual time, so the speed of the machine has no effect. To wait for sockets or files, use `until`.
 */
export async function passUntil(
  clock: Pick<HandClock, 'pass'>,
  what: string,
  check: () => boolean | Promise<boolean>,
  { stepMs = 100, limitMs = 60_000 }: PassOptions = {},
): Promise<void> {
  for (let passedMs = 0; !(await check()); passedMs += stepMs) {
    if (passedMs >= limitMs) throw new Error(`not within ${limitMs} ms of virtual time: ${what}`);
    clock.pass(stepMs);
    await turn(1);
  }
}
