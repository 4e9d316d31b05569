/**
 * Returns the current time on Next.js's clock, which stops while the machine is suspended and can therefore lag by
 * hours. The lag differs between servers, so shared entries store wall-clock times and each server converts them.
 */
function nextNowMs(): number {
  return performance.timeOrigin + performance.now();
}

/** Smaller clock differences are not caused by a suspension. They are ignored, so that timestamps stay exact. */
const minSuspensionMs = 1_000;

function clockLagMs(): number {
  const ms = Date.now() - nextNowMs();
  return Math.abs(ms) < minSuspensionMs ? 0 : ms;
}

/** Converts a wall-clock time to the equivalent time on Next.js's clock. */
export function toNextMs(wallMs: number): number {
  return wallMs - clockLagMs();
}

export function toWallMs(nextMs: number): number {
  return nextMs + clockLagMs();
}
