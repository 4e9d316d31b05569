import { ServerError } from '@dcache/protocol';
import { ClientError } from '../errors.js';
import type { Report } from './report.js';
import type { Source } from './source.js';
import type { Target } from './target.js';
import { keyCounts, listOf } from './wire.js';

/** Finds what would stop the export, before anything is written or deleted. Rejects with a `ClientError`. */
export async function checkExport(source: Source, target: Target, mustBeEmpty: boolean, report: Report): Promise<void> {
  if (!source.info.has('dcache_version'))
    throw new ClientError('bad-argument', `${source.primaries[0]} is no node of dcache; --addr names the source`);
  // A read fails for a database that the target lacks.
  for (const database of keyCounts(source.info).keys()) await target.read(database, []);
  const [libraries, dump] = await target.read(0, [
    ['FUNCTION', 'LIST'],
    ['DUMP', 'dcache-export'],
  ]);
  if (dump instanceof ServerError)
    throw new ClientError('unsupported', `the comparison needs DUMP, which the target refuses: ${dump.message}`);
  if (mustBeEmpty && listOf(libraries).length > 0)
    throw new ClientError(
      'precondition-failed',
      'the target has functions: --replace deletes them, and --merge keeps them',
    );
  const policy = (await target.info()).get('maxmemory_policy') ?? 'noeviction';
  if (policy !== 'noeviction' && source.info.get('maxmemory_policy') === 'noeviction')
    report.notes.add(`the target evicts keys (${policy}), unlike the source; queues and sessions need noeviction`);
}
