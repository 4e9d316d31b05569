import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The file in a data directory that records which node owns it. */
export const nameFile = 'dcache.json';

export interface NameFile {
  readonly format?: unknown;
  readonly name?: unknown;
  /** Missing if version 0.7.0 or earlier created the directory. Its passwords may then contain literal placeholders. */
  readonly placeholders?: unknown;
}

/** The name of the node to which the directory belongs. Undefined if it has none yet. */
export function readStoredName(dataDir: string): string | undefined {
  const { name } = readNameFile(dataDir);
  return typeof name === 'string' ? name : undefined;
}

export function readNameFile(dataDir: string): NameFile {
  try {
    return parseNameFile(readFileSync(join(dataDir, nameFile), 'utf8'));
  } catch {
    // Ignore the error. An unreadable directory is reported when the log is opened.
    return {};
  }
}

/** Parses the file without validating its fields. Returns an empty object if it is not valid JSON. */
export function parseNameFile(text: string): NameFile {
  try {
    return Object(JSON.parse(text.trim())) as NameFile;
  } catch {
    return {};
  }
}
