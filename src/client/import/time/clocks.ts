import { ServerError } from '#protocol';
import { listOf, parseInfo, textOf, type Wire } from '../../redis/wire.ts';

/** A measurement of a server's clock. Its time is `performance.now() + offsetMs`, or up to `errorMs` later. */
export interface ClockReading {
  readonly offsetMs: number;
  readonly errorMs: number;
}

/** Clock differences below this value are ignored. */
const toleranceMs = 1_000;
/** A measurement is repeated until its error is below this value, up to `maxMeasurements` times in total. */
const maxErrorMs = 100;
const maxMeasurements = 3;

/** Measures a server's clock offset. Returns undefined if the server does not report its time. */
export async function readClock(wire: Wire): Promise<ClockReading | undefined> {
  let best: ClockReading | undefined;
  for (let attempt = 0; attempt < maxMeasurements; attempt++) {
    const startMs = performance.now();
    const timeMs = await fetchTimeMs(wire);
    if (Number.isNaN(timeMs)) return undefined;
    const endMs = performance.now();
    // The server read its clock at an unknown moment during the round trip.
    const errorMs = endMs - startMs;
    if (!best || errorMs < best.errorMs) best = { offsetMs: timeMs - endMs, errorMs };
    if (best.errorMs < maxErrorMs) break;
  }
  return best;
}

/** Returns the server's time from `TIME`, or from `INFO` if `TIME` is rejected. NaN if neither reports it. */
async function fetchTimeMs(wire: Wire): Promise<number> {
  const [time] = await wire.send([['TIME']]);
  if (time instanceof ServerError)
    return Number(parseInfo(await wire.call('INFO', 'server')).get('server_time_usec')) / 1_000;
  const [seconds, microseconds] = listOf(time).map((part) => Number(textOf(part)));
  return 1_000 * seconds! + microseconds! / 1_000;
}

/**
 * Converts times from the source servers' clocks to the target's clock, so that keys keep their remaining TTL. A
 * server's shift is the difference between the target's clock and its own.
 */
export class Clocks {
  readonly #targetClock: () => ClockReading;
  readonly #note: (text: string) => void;
  readonly #shifts = new Map<string, number>();
  /** How many times a shift has changed. */
  changes = 0;

  /** If `target` is undefined, the local clock is used. `note` receives messages for the user. */
  constructor(target: { readonly clock: ClockReading } | undefined, note: (text: string) => void) {
    this.#targetClock = () => target?.clock ?? { offsetMs: Date.now() - performance.now(), errorMs: 0 };
    this.#note = note;
  }

  /** The target's current time. */
  get nowMs(): number {
    return Math.floor(performance.now() + this.#targetClock().offsetMs);
  }

  /** Returns the offset that converts this server's times to the target's clock, or undefined if it is unknown. */
  shiftOf(address: string): number | undefined {
    return this.#shifts.get(address);
  }

  /**
   * Measures a server's shift. The old shift is kept unless it is certainly wrong, because a new shift causes all keys
   * to be copied again.
   */
  async measure(wire: Wire): Promise<void> {
    const sourceClock = await readClock(wire);
    const targetClock = this.#targetClock();
    if (!sourceClock) return;
    const previousShiftMs = this.#shifts.get(wire.address) ?? 0;
    const shiftMs = Math.round(targetClock.offsetMs - sourceClock.offsetMs);
    const isSame = Math.abs(shiftMs - previousShiftMs) <= toleranceMs + sourceClock.errorMs + targetClock.errorMs;
    this.#shifts.set(wire.address, isSame ? previousShiftMs : shiftMs);
    if (isSame) return;
    this.changes++;
    const difference = `${Math.round(Math.abs(shiftMs) / 1_000)} s ${shiftMs > 0 ? 'behind' : 'ahead'}`;
    this.#note(`the clock on ${wire.address} is ${difference}; keys and fields keep their remaining TTL`);
  }
}
