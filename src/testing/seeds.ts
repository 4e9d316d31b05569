import assert from 'node:assert/strict';
import { isFullRun } from './full-run.ts';

/** The CPU time of one share. All simulations have about 200 shares: a minute in the gate, 30 minutes in the full run. */
const shareMs = isFullRun ? 9_000 : 300;
/** A simulation that needs more seeds to reach its goals no longer tests them. */
const maxFixedSeeds = 60;

export interface SeedOptions {
  /** The time of this simulation, relative to the others. Default 1. */
  readonly shares?: number;
  /** Returns the events that the runs so far should have reached, but have not. */
  readonly missing?: () => readonly string[];
}

/**
 * Yields seeds for a simulation until its CPU time is used. It starts with seed 1, and continues until nothing is `missing`,
 * however long that takes. So the speed of the machine never decides whether a simulation reaches its goals.
 *
 * The gate uses the remaining time for the next seeds. The full run continues from `PROPERTY_SEED`, which
 * `scripts/test.mjs` draws and prints.
 */
export function* seeds({ shares = 1, missing = () => [] }: SeedOptions = {}): Generator<number, void, undefined> {
  const endMs = cpuMs() + shares * shareMs;
  let seed = 1;
  do {
    assert.ok(seed <= maxFixedSeeds, `${maxFixedSeeds} seeds did not reach: ${missing().join(', ')}`);
    yield seed++;
  } while (missing().length > 0);
  if (isFullRun) {
    seed = Number(process.env['PROPERTY_SEED'] ?? seed);
    yield seed++;
  }
  while (cpuMs() < endMs) yield seed++;
}

/** Includes worker threads. Unlike the wall clock, it does not depend on what else the machine runs. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
