import { stat } from 'node:fs/promises';
import { ClientError } from '../../errors/errors.ts';
import { compareLibraries, confirmTarget } from '../comparison/compare.ts';
import { CopiedKeys } from '../copy/copied-keys.ts';
import { KeyWriter } from '../copy/key-writer.ts';
import type { Display } from '../report/display.ts';
import { formatCount, Report } from '../report/report.ts';
import { checkImportReplacement } from '../target/import-checks.ts';
import type { Target } from '../target/target.ts';
import { FileComparison } from './file-comparison.ts';
import { type FileConsumer, readFile } from './read-file.ts';

export interface FileImport {
  readonly files: readonly string[];
  readonly writer: KeyWriter;
  readonly report: Report;
  readonly display: Display;
  /** Undefined in a dry run. */
  readonly target: Target | undefined;
  /** What to do if the target already has keys. */
  readonly existing: 'refuse' | 'replace' | 'merge';
  readonly signal: AbortSignal;
}

/** How far the cluster's clock may run ahead of the local clock before the report warns of prematurely expired keys. */
const maxAheadMs = 60_000;

/** Reads each file three times: to check it, to write its keys, and to compare them. A pipe can be read only once. */
export async function importFiles({
  files,
  writer,
  report,
  display,
  target,
  existing,
  signal,
}: FileImport): Promise<void> {
  const read = (file: string, consumer: FileConsumer, verb: string): Promise<void> =>
    readFile(file, consumer, { display, verb, signal });
  const pipes = new Set<string>();
  for (const file of files) if (file === '-' || (await stat(file).catch(() => undefined))?.isFIFO()) pipes.add(file);
  const regularFiles = files.filter((file) => !pipes.has(file));
  if (target && existing === 'replace' && pipes.size > 0)
    throw new ClientError(
      'bad-argument',
      '--replace checks the data before it deletes anything, so it requires a file instead of a pipe',
    );
  // Check the files first, so that a corrupt file changes nothing.
  const dryRunReport = new Report(report.direction, /* isDryRun */ true);
  if (target)
    for (const file of regularFiles)
      await read(file, new KeyWriter(dryRunReport, undefined, /* isWriting */ false), 'checked');
  if (target && existing === 'replace') {
    await checkImportReplacement(target, undefined, async () => dryRunReport.neededBytes);
    await target.clear();
  }

  const comparison = target && new FileComparison(target, report);
  if (files.length > 1) writer.seenKeys = new CopiedKeys();
  for (const file of files) {
    // A pipe cannot be read again, so its digests are computed while its keys are written.
    const consumer = comparison && pipes.has(file) ? tee(writer, comparison) : writer;
    await read(file, consumer, 'read');
  }
  await writer.flush();
  await writer.loadLibraries();
  if (!comparison) return;

  report.compared = 0;
  for (const file of regularFiles) await read(file, comparison, 'compared');
  await comparison.flush();
  await compareLibraries(target, writer.loadedLibraries, report);
  const extraKeys = existing === 'merge' ? 0 : (await target.size()) - report.keys;
  if (extraKeys > 0)
    report.problems.add(
      `the cluster has ${formatCount(extraKeys, 'more key')} than the files contain, so other clients are probably writing to it`,
    );
  // Files are written only once, so no data loss in the target has been repaired.
  const repairedLosses = 0;
  await confirmTarget(target, report, repairedLosses);
  const aheadMs = target.nowMs - Date.now();
  if (report.expired > 0 && aheadMs > maxAheadMs)
    report.problems.add(
      `the cluster's clock is ${Math.round(aheadMs / 1_000)} s ahead of this machine's, so keys may have expired too early; synchronize the clocks`,
    );
}

/**
 * Passes a file's content to both consumers. The comparison only buffers digests for now, because the keys are not
 * written yet.
 */
function tee(writer: KeyWriter, comparison: FileComparison): FileConsumer {
  const consumers = [writer, comparison];
  return {
    begin(head) {
      for (const consumer of consumers) consumer.begin(head);
    },
    add(part) {
      for (const consumer of consumers) consumer.add(part);
    },
    end() {
      for (const consumer of consumers) consumer.end();
    },
    library: (code) => writer.library(code),
    leaveOut: (text) => writer.leaveOut(text),
    advance: () => writer.advance(),
  };
}
