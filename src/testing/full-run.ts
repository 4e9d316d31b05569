import { setTimeout } from 'node:timers/promises';

/** Whether tests run at their full size: `npm run test:full`. Otherwise they fit into the time of CI. */
export const isFullRun: boolean = process.env['FULL_TESTS'] === '1';

/** The number of cases of a generated test: `full` in the full run, and otherwise `few`. Simulations use `seeds`. */
export function seedCount(full: number, few: number = Math.ceil(full / 10)): number {
  return isFullRun ? full : few;
}

/** The reason to skip a test that is slow, or depends on timing that we do not control. */
export const onlyInFullRun: string | false = !isFullRun && 'only in npm run test:full';

/**
 * Call it between the requests of a load that runs while a test waits for something else. Without a pause, the load takes the
 * processors from nodes that start, and from other tests. The full run has no pause.
 */
export async function paceLoad(pauseMs = 5): Promise<void> {
  if (!isFullRun) await setTimeout(pauseMs);
}
