// Decides whether the candidate is clearly worse than the base.

/**
 * A measure is reported only if each of this many runs of the candidate is worse than every run of the base. CPU time
 * drifts with the load of the machine, so it is compared only with the concurrent run.
 */
const runs = 4;

const exceeds = (factor, margin) => (before, after) => after > factor * before + margin;

/**
 * `isWorse` gets both values and the base's whole result. `needsEqualWork` marks the measures that look better when
 * calls fail, because a failed call does no work. A scenario reports only the measures that apply to it.
 */
const measures = {
  failed: { unit: '', isWorse: (before, after, { calls }) => after > 1.2 * before + calls / 200 },
  hits: {
    unit: '%',
    isWorse: (before, after, { reads }) => before - after > 1.5 + 500 / reads,
    needsEqualWork: true,
  },
  events: { unit: '', isWorse: (before, after) => after < 0.95 * before - 5 },
  unready: { unit: ' ms', isWorse: exceeds(1.2, 750) },
  p99: { unit: ' ms', isWorse: exceeds(2, 20) },
  change: { unit: ' ms', isWorse: exceeds(1.5, 50) },
  fill: { unit: ' ms', isWorse: exceeds(1.5, 50) },
  commands: { unit: '', isWorse: exceeds(2, 500) },
  redisMemory: { unit: ' MiB', isWorse: exceeds(1.15, 2) },
  nodeCpu: { unit: ' ms', isWorse: exceeds(1.15, 50), needsEqualWork: true },
  appCpu: { unit: ' ms', isWorse: exceeds(1.15, 50), needsEqualWork: true },
  nodeMemory: { unit: ' MiB', isWorse: exceeds(1.15, 15), needsEqualWork: true },
  appMemory: { unit: ' MiB', isWorse: exceeds(1.15, 15), needsEqualWork: true },
};

/**
 * Calls `runPair`, which resolves with the results of the base and the candidate, until every suspicion is confirmed
 * or refuted. Returns a text for each regression, and the trade-offs that explained a difference.
 */
export async function judge(runPair, tradeOffs) {
  const accepted = new Set();
  let suspects = Object.keys(measures);
  const pairs = [];
  for (let run = 0; run < runs && suspects.length > 0; run++) {
    pairs.push(await runPair());
    const [base, candidate] = pairs.at(-1);
    const hasBaseDoneLess = base.failed - candidate.failed > base.calls / 20;
    suspects = suspects.filter((name) => {
      const { isWorse, needsEqualWork } = measures[name];
      if (!(name in base)) return false;
      if ((needsEqualWork && hasBaseDoneLess) || !isWorse(base[name], candidate[name], base)) return false;
      const isAlwaysWorse = pairs.every(([one]) => pairs.every(([, other]) => isWorse(one[name], other[name], one)));
      if (!isAlwaysWorse && !name.endsWith('Cpu')) return false;
      // Like any other difference, an excess over a trade-off's limit must appear in every run.
      const tradeOff = tradeOffs.find(({ measure, allows }) => measure === name && allows(base[name], candidate[name]));
      if (tradeOff) accepted.add(tradeOff);
      return !tradeOff;
    });
  }
  return { regressions: suspects.map((name) => format(name, pairs.at(-1))), accepted: [...accepted] };
}

export function formatPair(pair) {
  const figures = Object.keys(measures).flatMap((name) => (name in pair[0] ? [format(name, pair)] : []));
  const { calls, firstError } = pair[1];
  return `${calls} calls, ${figures.join(', ')}${firstError ? `\n    the candidate's first error: ${firstError}` : ''}`;
}

function format(name, pair) {
  return `${name} ${pair.map((result) => result[name].toFixed(name === 'hits' ? 1 : 0)).join('→')}${measures[name].unit}`;
}
