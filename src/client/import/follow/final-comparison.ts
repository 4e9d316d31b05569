import { confirmTarget } from '../comparison/compare.ts';
import type { Mirror } from '../copy/mirror.ts';
import type { Display } from '../report/display.ts';
import { formatCount, type Report } from '../report/report.ts';
import type { Counters, Source } from '../source/source.ts';
import { describeOmissions } from '../source/source-extras.ts';
import { awaitPrimary } from '../source/source-replica.ts';
import type { Target } from '../target/target.ts';

export interface FinalComparison {
  readonly source: Source;
  readonly target: Target;
  readonly mirror: Mirror;
  readonly report: Report;
  readonly display: Display;
  /** Whether the target is allowed to contain keys that are not in the source. */
  readonly isMerging: boolean;
  /** Copies the changes that the source has reported. Returns false if there may also be unreported changes. */
  readonly copyChanges: () => Promise<boolean>;
  /** Cancels the comparison. */
  readonly signal: AbortSignal | undefined;
}

/** How many times to recheck the source if its write counter advances but no changed key is found. */
const maxPasses = 3;
const stillWritingAdvice =
  'so clients are still writing to it; stop them before the comparison (with --follow, before you press Ctrl-C)';

/**
 * Compares every key, and then verifies that neither side changed in the meantime. A key that matched early in the
 * comparison could otherwise differ by the end. (docs/design/commands.md#import-and-export)
 */
export async function compareSides(options: FinalComparison): Promise<void> {
  const { source, target, mirror, report, isMerging, copyChanges } = options;
  await mirror.resetIfTargetLostKeys();
  const { losses } = target;
  await source.check();
  await copyChanges();
  const counters = await source.counters();
  const onProgress = progressReporter(options, 'compared');
  const changeCount = await mirror.countChanges(() => mirror.runPass(source, { onProgress, isComparing: true }));
  if (!isMerging) await mirror.reportTargetOnlyKeys();
  await mirror.compareLibraries();
  await confirmSource(options, changeCount === 0 ? counters : undefined);
  await source.check();
  for (const text of await describeOmissions(source)) report.problems.add(text);
  await confirmTarget(target, report, losses);
}

/**
 * Adds a problem to the report if the source has changed since its keys were compared, or a note if a change cannot be
 * ruled out. Copies any changes that it finds. If the comparison found no change, `unchangedAt` has the counters from
 * its start. Unless they have advanced, that pass is the same evidence as another one would be.
 */
async function confirmSource(options: FinalComparison, unchangedAt: Counters | undefined): Promise<void> {
  const { source, mirror, report, copyChanges } = options;
  for (let passes = 1; ; passes++) {
    const before = await source.counters();
    // Without counters, writes that reach a replica after the pass would go unnoticed, so let it catch up first.
    if (!before) for (const address of source.primaries) await awaitPrimary(source, address, report);
    let feedsSawAllChanges = false;
    const changeCount = await mirror.countChanges(async () => {
      feedsSawAllChanges = await copyChanges();
      if (feedsSawAllChanges || (before && before.writes === unchangedAt?.writes)) return;
      await mirror.runPass(source, { onProgress: progressReporter(options, 'checked') });
    });
    if (changeCount > 0) report.problems.add(`the source changed during the comparison, ${stillWritingAdvice}`);
    for (const address of source.primaries) await awaitPrimary(source, address, report);
    if (changeCount > 0) return;
    // Check the counters too, because a pass misses changes to keys that it has already read.
    const after = await source.counters();
    if (!feedsSawAllChanges && !after)
      report.notes.add('the source does not report a write count, so writes during the last pass may be missing');
    if (!before || !after || before.writes === after.writes) return;
    if (passes < maxPasses) continue;
    const text = 'the source reported writes during the comparison';
    // The counters also include writes to other databases, expired fields, and keys that expire on a replica.
    const countsOnlyRelevantWrites =
      mirror.hasAllDatabases && !after.countsExpiries && before.expiredFields === after.expiredFields;
    if (countsOnlyRelevantWrites) report.problems.add(`${text}, ${stillWritingAdvice}`);
    else if (!feedsSawAllChanges)
      report.notes.add(
        `${text}. No changes to imported keys were detected, but a write during the last pass may be missing`,
      );
    return;
  }
}

function progressReporter({ display, signal }: FinalComparison, verb: string): (read: number, total: number) => void {
  return (keysRead, total) => {
    signal?.throwIfAborted();
    display.showProgress(`${verb} ${formatCount(keysRead, 'key')}`, keysRead / total);
  };
}
