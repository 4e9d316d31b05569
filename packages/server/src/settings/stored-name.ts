import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The file of a data directory that names its node. */
export const nameFile = 'dcache.json';

/** The name of the node to which the directory belongs. Undefined if it has none yet. */
export function storedName(dataDir: string): string | undefined {
  try {
    const { name } = parseNameFile(readFileSync(join(dataDir, nameFile), 'utf8'));
    return typeof name === 'string' ? name : undefined;
  } catch {
    // Opening the log reports a directory that cannot be read.
    return undefined;
  }
}

/** The content of the file, whatever it is. Empty if it cannot be parsed. */
export function parseNameFile(text: string): { readonly format?: unknown; readonly name?: unknown } {
  try {
    return Object(JSON.parse(text.trim())) as { format?: unknown; name?: unknown };
  } catch {
    return {};
  }
}
