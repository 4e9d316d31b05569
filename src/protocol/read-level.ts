import { ReadLevel } from './command-handler.ts';
import { DcacheError } from './errors.ts';

/**
 * Parses an optional consistency level. If it is invalid, throws a `bad-argument` error that mentions the parameter
 * `name` and lists the valid values.
 */
export function parseReadLevel(text: string | undefined, name: string): ReadLevel | undefined {
  if (text === undefined || text === ReadLevel.local || text === ReadLevel.lease || text === ReadLevel.linearizable)
    return text;
  throw new DcacheError(
    'bad-argument',
    `${name} must be one of ${Object.values(ReadLevel).join(', ')}, got ${JSON.stringify(text.slice(0, 40))}`,
  );
}
