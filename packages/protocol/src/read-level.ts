import { ReadLevel } from './command-handler.js';
import { DcacheError } from './errors.js';

/**
 * Parses a consistency level, which can be missing. Throws `bad-argument` with the valid values. `name` is the name of
 * the parameter.
 */
export function parseReadLevel(text: string | undefined, name: string): ReadLevel | undefined {
  if (text === undefined || text === ReadLevel.local || text === ReadLevel.lease || text === ReadLevel.linearizable)
    return text;
  throw new DcacheError(
    'bad-argument',
    `${name} must be one of ${Object.values(ReadLevel).join(', ')}, got ${JSON.stringify(text.slice(0, 40))}`,
  );
}
