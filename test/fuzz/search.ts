import type { Arena } from './arena.ts';
import { type Case, caseOf, describeCase, type Step } from './cases.ts';
import { Finding } from './finding.ts';
import { checkGrowth } from './growth.ts';

/** Runs a case with all checks. */
export async function examine(arena: Arena, tested: Case): Promise<Finding | undefined> {
  const { costs, finding } = await arena.run(tested);
  try {
    if (!finding) await checkGrowth(arena, tested, costs);
    return finding;
  } catch (error) {
    if (error instanceof Finding) return error;
    throw error;
  }
}

/** Runs the case of a seed. Returns a report with a short reproduction if a check fails. `shrinkMs` limits the search for that. */
export async function runSeed(arena: Arena, seed: number, shrinkMs: number): Promise<string | undefined> {
  const tested = caseOf(seed);
  const first = await examine(arena, tested);
  if (!first) return undefined;
  const [smallest, { check, message }] = await shrink(arena, tested, first, performance.now() + shrinkMs);
  return `seed ${seed} fails the check "${check}": ${message}\n\n${describeCase(smallest)}\n`;
}

/** Removes commands while the same check fails: first many at once, then fewer (Zeller's delta debugging). */
async function shrink(arena: Arena, tested: Case, first: Finding, endMs: number): Promise<readonly [Case, Finding]> {
  let best: readonly [Case, Finding] = [
    { ...tested, steps: tested.steps.slice(0, (first.step ?? Infinity) + 1) },
    first,
  ];
  const attempt = async (changed: Partial<Case>): Promise<boolean> => {
    const smaller = { ...best[0], ...changed };
    const finding = performance.now() < endMs ? await examine(arena, smaller) : undefined;
    if (finding?.check !== first.check || finding.command !== first.command) return false;
    best = [smaller, finding];
    return true;
  };
  const count = (): number => best[0].steps.reduce((sum, { drafts }) => sum + drafts.length, 0);
  for (let width = 2 ** Math.floor(Math.log2(count())); width >= 1; width /= 2)
    for (let end = count(); end > 0; end -= width)
      await attempt({ steps: withoutCommands(best[0].steps, end - width, end) });
  if (best[0].version === 3) await attempt({ version: 2 });
  await attempt({ steps: best[0].steps.map((step) => ({ ...step, database: 0 })) });
  for (const [at, step] of best[0].steps.entries())
    if (step.mode === 'multi' || step.mode === 'script')
      await attempt({ steps: best[0].steps.with(at, { ...step, mode: 'pipeline' }) });
  return best;
}

/** `from` and `to` count the commands of all steps. */
function withoutCommands(steps: readonly Step[], from: number, to: number): readonly Step[] {
  let at = -1;
  return steps
    .map((step) => ({ ...step, drafts: step.drafts.filter(() => ++at < from || at >= to) }))
    .filter(({ drafts }) => drafts.length > 0);
}
