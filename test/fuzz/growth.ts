// Decides whether the cost of a step grows faster than its input. A fixed limit would depend on the machine, so the step runs
// again with each of its large parts at a half and a quarter of the size.

import { isFullRun } from '#testing';
import type { Arena, Cost } from './arena.ts';
import type { Case } from './cases.ts';
import { Finding } from './finding.ts';
import { type Size, sizesOf } from './words.ts';

/** CPU time depends on the other programs of a machine, so only `npm run fuzz:commands` and the full run judge it. */
const checksCpuTime = isFullRun || process.env['NODE_TEST_CONTEXT'] === undefined;
/** Twice the input doubles a linear cost, and gives four times a quadratic one. */
const maxRatio = 3.2;
/** Smaller costs are too uncertain for a ratio. */
const minCpuMs = 100;
/** Noise only adds time, so the lowest of several measurements counts. */
const rounds = 5;
/** A step may take this much memory, and `memoryFactor` times the size of its requests and replies. */
const freeBytes = 512 * 1_048_576;
const memoryFactor = 8;

/** Throws a `Finding` for the first step whose time or memory is out of proportion. `costs` are those of a run of the case. */
export async function checkGrowth(arena: Arena, tested: Case, costs: readonly Cost[]): Promise<void> {
  for (const [step, { cpuMs, memoryBytes, movedBytes }] of costs.entries()) {
    const fail = (check: Finding['check'], text: string): Finding => Object.assign(new Finding(check, text), { step });
    if (memoryBytes > freeBytes + memoryFactor * movedBytes)
      throw fail('memory', `${memoryBytes} bytes for requests and replies of ${movedBytes} bytes`);
    if (cpuMs < minCpuMs || !checksCpuTime) continue;
    const shorter = { ...tested, steps: tested.steps.slice(0, step + 1) };
    const sizes = new Set(shorter.steps.flatMap(({ drafts }) => drafts.flatMap(sizesOf)));
    const times = await findSteepSize(arena, shorter, [...sizes]);
    if (times)
      throw fail(
        'time',
        `a quarter, a half and all of one large part take ${times.map(Math.round).join(', ')} ms of CPU time`,
      );
  }
}

/** The CPU times of the last step with a quarter, a half and all of a size, if they grow too fast. */
async function findSteepSize(arena: Arena, tested: Case, sizes: readonly Size[]): Promise<number[] | undefined> {
  const measure = async (shrunk: readonly Size[], share: number): Promise<number> => {
    const { costs, finding } = await arena.run(
      tested,
      new Map(shrunk.map((size) => [size, Math.ceil(size.times * share)])),
    );
    if (finding) throw finding;
    return costs.at(-1)!.cpuMs;
  };
  const fullMs = sizes.length === 0 ? 0 : await measure([], 1);
  /** Halves the candidates while shrinking them saves more time than it would for linear work. */
  const search = async (some: readonly Size[]): Promise<number[] | undefined> => {
    if (fullMs < minCpuMs || fullMs < 2 * maxRatio * (await measure(some, 1 / 4))) return undefined;
    const half = some.length >> 1;
    if (half > 0) return (await search(some.slice(0, half))) ?? search(some.slice(half));
    let times = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY, fullMs];
    for (let round = 0; round < rounds; round++) {
      const next = [await measure(some, 1 / 4), await measure(some, 1 / 2), await measure(some, 1)];
      times = times.map((ms, at) => Math.min(ms, next[at]!));
      const [quarterMs, halfMs, allMs] = times as [number, number, number];
      if (allMs < minCpuMs || (round > 0 && (allMs < maxRatio * halfMs || halfMs < maxRatio * quarterMs)))
        return undefined;
    }
    return times;
  };
  return search(sizes);
}
