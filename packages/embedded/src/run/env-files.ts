/** The dotenv files of `dcache run`. The server's readers parse them, and replace their placeholders. */
import { statSync } from 'node:fs';
import { tokenMistake } from '@dcache/base';
import { readTextFile } from '@dcache/base/text-file';
import {
  invisibleCharacterIn,
  parseDotenv,
  type Setting,
  variableName,
  withoutPlaceholders,
} from 'dcache/embedding/command-line';
import { flags } from './flags.js';

type Warn = (text: string) => void;
type FileFlag = 'env-file' | 'dotenv';

interface Assignment {
  readonly text: string;
  /** The file and the line. */
  readonly place: string;
  readonly flag: FileFlag;
}

/** Earlier versions replaced no placeholder of `--env-file`. For these variables, a deployment can depend on that. */
const identifying = ['DCACHE_SECRET', 'DCACHE_DATA_DIR', 'DCACHE_BACKUP'];

/**
 * The variables of the files that the environment lacks, or has empty: all of `--env-file`, and the `DCACHE_`
 * variables of `--dotenv`. Later files win. Throws a `TypeError`.
 */
export function loadFiles(
  given: ReadonlyMap<string, string | readonly string[]>,
  environment: NodeJS.ProcessEnv,
  warn: Warn,
): Record<string, string> {
  const all = (['env-file', 'dotenv'] as const)
    .flatMap((flag) =>
      [given.get(flag) ?? (environment[variableName(flag)] || [])]
        .flat()
        .flatMap((file) => assignmentsIn(file, flag, warn)),
    )
    .filter(([name]) => !environment[name]);
  const known = { ...environment, ...Object.fromEntries(all.map(([name, { text }]) => [name, text])) };
  const loaded = new Map(all.filter(([name, { flag }]) => flag === 'env-file' || isOwn(name)));
  return Object.fromEntries(
    Array.from(loaded, ([name, found]) => [name, isOwn(name) ? expanded(name, found, known, warn) : found.text]),
  );
}

/** The `DCACHE_` variables that `./.env` sets. */
export function variablesInDotenv(): string[] {
  try {
    // Password managers serve this file through a named pipe, which would block.
    const found = statSync('.env').isFile() ? assignmentsIn('.env', 'env-file', () => {}) : [];
    return found.flatMap(([name, { text }]) => (text && isOwn(name) ? name : []));
  } catch {
    return [];
  }
}

const isOwn = (name: string): boolean => /^DCACHE_/i.test(name);

function assignmentsIn(file: string, flag: FileFlag, warn: Warn): [name: string, assignment: Assignment][] {
  const { variables, lines } = parseDotenv(readTextFile(file, `--${flag} ${file}`));
  const places = new Map<string | undefined, string>();
  // `--env-file` has always accepted such files.
  const refuse = (message: string): void => {
    if (flag === 'dotenv') throw new TypeError(message);
    warn(message);
  };
  for (const [index, { text, name, hasPrefix }] of lines.entries()) {
    if (!hasPrefix) continue;
    const place = `${file} line ${index + 1}`;
    const invisible = invisibleCharacterIn(text);
    if (invisible) refuse(invisible.replace('line 1', () => place));
    else if (name === undefined) refuse(`${place} is not NAME=value; correct it, or begin it with #`);
    else if (places.has(name)) refuse(`${place} sets ${name} again; remove one of the lines`);
    else if (variables[name]?.includes('\ufffd')) refuse(`${place} is not in UTF-8; save the file as UTF-8`);
    else if (/^[^=]*=[^\s"'`#]*#/.test(text))
      warn(`${place}: # begins a comment there; if it belongs to the value, add quotes`);
    places.set(name, place);
  }
  return Object.entries(variables).map(([name, text]) => [name, { text, flag, place: places.get(name) ?? file }]);
}

function expanded(name: string, { text, place, flag }: Assignment, known: NodeJS.ProcessEnv, warn: Warn): string {
  // Those without a flag are the secret and the keys of the object store.
  const setting: Setting = {
    ...(flags.find((row) => variableName(row.name) === name) ?? {
      kind: 'text',
      description: '',
      group: 'security',
      isSecret: true,
    }),
    name,
  };
  const expand = (written: string): string => {
    const { effective, warnings } = withoutPlaceholders([{ setting, written, source: 'file', place }], known);
    for (const warning of warnings) warn(warning);
    return effective[0]!.written as string;
  };
  const expandSecret = (word: string): string => {
    // A random secret can contain anything.
    const isLiteral = flag === 'env-file' && word.includes('${') && !/^(\$\{\w+(:-[^}]*)?\})+$/.test(word);
    const secret = isLiteral ? word : expand(word);
    const mistake = isLiteral ? 'contains a placeholder, which --dotenv replaces' : secret && tokenMistake(secret);
    if (mistake) warn(`${name} (${place}) is used as it is written, but ${mistake}`);
    return secret;
  };
  const value = name === 'DCACHE_SECRET' ? text.replace(/\S+/g, expandSecret) : expand(text);
  if (value !== text && flag === 'env-file' && identifying.includes(name))
    warn(
      `${name} (${place}) has a placeholder, which is replaced; versions before 0.7.0 took it literally. ` +
        `To keep the literal text, set ${name} in the environment. To confirm the change, use --dotenv`,
    );
  return value;
}
