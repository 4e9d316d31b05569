import { ClientError } from '../../errors/errors.ts';
import { formatBytes } from '../../output/format.ts';
import { keyCounts } from '../../redis/wire.ts';
import { formatCount } from '../report/report.ts';
import type { Target } from './target.ts';

/** The memory estimate can be too high by this factor. */
const maxOverestimate = 1.3;

/**
 * Rejects with a `ClientError` if `import --replace` would delete databases other than the one in the URL, or would
 * delete data for a copy that cannot fit. `estimate` reads the source and returns the memory that its data needs.
 */
export async function checkImportReplacement(
  target: Target,
  database: number | undefined,
  estimate: () => Promise<number>,
): Promise<void> {
  if ((await target.size()) === 0) return;
  const rejectionError = (code: ClientError['code'], fault: string): ClientError =>
    new ClientError(
      code,
      `${fault}; nothing was deleted. To import anyway, use --merge, after FLUSHDB or FLUSHALL if necessary`,
    );
  const info = await target.info();
  // If the URL selects a database, all other databases must be empty, except for the fence key.
  for (const [other, keys] of keyCounts(info))
    if (database !== undefined && other !== database && (keys > 1 || !(await target.hasOnlyFence(other))))
      throw rejectionError(
        'precondition-failed',
        `the URL selects database ${database}, but --replace would also delete ${formatCount(keys, 'key')} in database ${other}`,
      );
  const maxBytes = Number(info.get('maxmemory'));
  // With eviction enabled, a partial copy is still useful.
  if (!maxBytes || info.get('maxmemory_policy') !== 'noeviction') return;
  const neededBytes = await estimate();
  if (neededBytes > maxOverestimate * maxBytes)
    throw rejectionError(
      'full',
      `the data needs about ${formatBytes(neededBytes)}, but the memory limit is ${formatBytes(maxBytes)}`,
    );
}
