/**
 * Conversions to the formats of version 0.2.0. Nodes no longer use them, but they are part of the published API. A job
 * is a series of Redis commands that a node asks the leader to run (see `resp/job-codec.ts`).
 */

import { type Command, CommandType, type TransactionWrite } from './command.js';
import { DcacheError } from './errors.js';
import { setsFieldExpiry } from './levels.js';
import { withMarkerChecks } from './marker-checks.js';
import type { RemoteJob } from './resp/job-codec.js';

/**
 * The job fields that determined how its result was encoded.
 *
 * @deprecated No supported version needs it.
 */
export type JobForm = Pick<RemoteJob, 'steps' | 'version'> & { readonly isEarlier?: boolean };

/**
 * Whether a version 0.2.0 leader can run a job's first step.
 *
 * @deprecated No supported version needs it.
 */
export function hasEarlierForm({ steps: [step], isAlone, hasTexts }: RemoteJob): boolean {
  const isKnown = step!.kind === 'single' || step!.kind === 'transaction';
  return isKnown && step!.watched.length === 0 && !isAlone && !hasTexts;
}

/**
 * Converts a command to version 0.2.0's format. Throws a `DcacheError` if that is impossible.
 *
 * @deprecated No supported version needs it.
 */
export function earlierForm(command: Command): Command {
  switch (command.type) {
    case CommandType.transaction:
      return withMarkerChecks({ ...command, writes: command.writes.map(earlierForm) as TransactionWrite[] });
    case CommandType.swap:
      return { ...command, checksKeys: undefined };
    case CommandType.update:
      if (setsFieldExpiry(command.update)) throw needsUpgrade('hash field expiry');
      return command.newTtlMs === undefined ? command : { ...command, newTtlMs: undefined };
    case CommandType.configure:
      if (command.only === 'eviction' || command.eviction === 'volatile')
        throw needsUpgrade('changing the eviction policy');
      return { ...command, only: undefined };
    default:
      return command;
  }
}

function needsUpgrade(feature: string): DcacheError {
  return new DcacheError(
    'unsupported',
    `${feature} requires version 0.3.0 on all nodes, so nothing was done; finish the upgrade first`,
  );
}
