/** The forms of version 0.2.0. No node needs them, but they are released exports. */

import { type Command, CommandType, type TransactionWrite } from './command.js';
import { DcacheError } from './errors.js';
import { timesFields } from './levels.js';
import { withMarkerChecks } from './marker-checks.js';
import type { RemoteJob } from './resp/job-codec.js';

/** @deprecated No supported version needs it. What the encoding of the result of a job has depended on. */
export type JobForm = Pick<RemoteJob, 'steps' | 'version'> & { readonly isEarlier?: boolean };

/** @deprecated No supported version needs it. Whether a leader of version 0.2.0 can run the first step of a job. */
export function hasEarlierForm({ steps: [step], isAlone, hasTexts }: RemoteJob): boolean {
  const isKnown = step!.kind === 'single' || step!.kind === 'transaction';
  return isKnown && step!.watched.length === 0 && !isAlone && !hasTexts;
}

/** @deprecated No supported version needs it. The command as version 0.2.0 writes it. Throws a `DcacheError` if there is no such form. */
export function earlierForm(command: Command): Command {
  switch (command.type) {
    case CommandType.transaction:
      return withMarkerChecks({ ...command, writes: command.writes.map(earlierForm) as TransactionWrite[] });
    case CommandType.swap:
      return { ...command, checksKeys: undefined };
    case CommandType.update:
      if (timesFields(command.update)) throw needsUpgrade('this command for fields of hashes');
      return command.newTtlMs === undefined ? command : { ...command, newTtlMs: undefined };
    case CommandType.configure:
      if (command.only === 'eviction' || command.eviction === 'volatile') throw needsUpgrade('another eviction policy');
      return { ...command, only: undefined };
    default:
      return command;
  }
}

function needsUpgrade(feature: string): DcacheError {
  return new DcacheError(
    'unsupported',
    `${feature} needs version 0.3.0 on all nodes; nothing was done, so finish the upgrade first`,
  );
}
