import type { RestoreResult } from '#protocol';
import { ExitCode } from '../command-line/command-line.ts';

/** A restore is incomplete if entries did not fit. Entries that newer writes have replaced do not count. */
export function exitCodeOfRestore({ dropped, evicted }: RestoreResult): ExitCode {
  return dropped + evicted > 0 ? ExitCode.incomplete : ExitCode.ok;
}
