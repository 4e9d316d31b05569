/* The reader of dotenv files, for `--conf`, `--dotenv` and `--env-file`. Messages never quote a value. */
import dotenv from 'dotenv';
import { invisibleCharacterIn } from './invisible-characters.ts';
import { isSecretOrLocation } from './settings.ts';
import type { Setting } from './table.ts';

/** A line, or all lines of an assignment whose value spans several. */
export interface Statement {
  readonly text: string;
  /** The line on which the statement starts, counted from 1. */
  readonly line: number;
  /** The variable that the statement assigns, if any. */
  readonly name: string | undefined;
  readonly value: string;
  readonly isSingleQuoted: boolean;
}

export interface Dotenv {
  readonly statements: readonly Statement[];
  readonly variables: Readonly<Record<string, string>>;
  /** The variables whose values are in single quotes. */
  readonly quoted: ReadonlySet<string>;
}

const assignment = String.raw`[^\S\n]*(?:export[^\S\n]+)?[\w.-]+(?:[^\S\n]*=|:[^\S\n])`;
const quotedValue = String.raw`\s*(["'\`])(?:\\\1|(?!\1)[^])*\1`;
/** Another program's `NAME:`, with its value on the next line. */
const valueOnNextLine = String.raw`(?!DCACHE_)[\w.-]+:\n(?!${assignment}|.*DCACHE_).*`;
const statement = new RegExp(`^(?:${assignment}${quotedValue}[^\\S\\n]*(?:#.*)?$|${valueOnNextLine}|.*)\\n?`, 'gmi');
const nameAndQuotedValue = new RegExp(`^${assignment}(?:${quotedValue})?`, 'i');

/** Matches a line that begins with `DCACHE_`, ignoring `export` and stray punctuation. */
const dcacheLine = /^[^\w#]*(?:export\s+)?DCACHE_/i;

/** Matches an unquoted value with a `#` that follows no space. Docker Compose keeps the rest, but the library drops it. */
const cutValue = /^[^=:]*[=:][^\S\n]*(?=[^\s"'`])[^#\n]*(?<!\s)#/;

/** Matches an assignment that may have been appended to a file without a final line break, and the character before it. */
const joinedAssignment = /([^\s#_"'`({])(?<!\\n)(DCACHE_\w+)=/;

/**
 * Parses a dotenv file. The library skips invalid lines and reports no positions, so it gets one statement at a time.
 * This also keeps it from reading the line after a heading such as `Cache:` as that heading's value.
 */
export function parseDotenv(content: string): Dotenv {
  const statements: Statement[] = [];
  let line = 1;
  for (const [text] of content.replaceAll('\r\n', '\n').matchAll(statement)) {
    const [name, value = ''] = Object.entries(dotenv.parse(text.replace(/\n$/, '')))[0] ?? [];
    statements.push({ text, line, name, value, isSingleQuoted: /^[^=:]*[=:][^\S\n]*'/.test(text) });
    line += text.split('\n').length - 1;
  }
  // Only the last assignment to a variable takes effect.
  const assignments = [...new Map(statements.flatMap((one) => (one.name ? [[one.name, one] as const] : [])))];
  return {
    statements,
    variables: Object.fromEntries(assignments.map(([name, { value }]) => [name, value])),
    quoted: new Set(assignments.flatMap(([name, { isSingleQuoted }]) => (isSingleQuoted ? name : []))),
  };
}

/**
 * Throws a `TypeError` for a line that is invalid, repeats a variable, or would be misread. In a shared file, this
 * applies only to the variables for which `settingOf` returns a setting, and to broken lines that begin with `DCACHE_`.
 * Returns a warning for each other line that seems to assign such a variable, but does not.
 */
export function checkDotenv(
  statements: readonly Statement[],
  file: string,
  isShared: boolean,
  settingOf: (variable: string) => Setting | undefined,
): string[] {
  const names = new Set<string>();
  const invalid = (problem: string): TypeError => new TypeError(`${file} is invalid: ${problem}`);
  return statements.flatMap(({ text, line, name, value }) => {
    const [, before = '', joined] = joinedAssignment.exec(text.replace(nameAndQuotedValue, '')) ?? [];
    const joinProblem = `line ${line}: ${joined} is joined to the text before it; put it on its own line`;
    const joinWarnings = joined && settingOf(joined) ? [`${file} ${joinProblem}`] : [];
    // After other characters, the text can be correct, as in `# CLOUDCACHE_PORT=1` or `# --set env.DCACHE_ZONE=a`.
    if (joinWarnings.length > 0 && /[a-z\d]/.test(before)) throw invalid(joinProblem);
    if (/^\s*(#|$)/.test(text)) return joinWarnings;
    const isHeading = /^\s*[\w.-]+:\s*$/.test(text);
    if (name === undefined && (dcacheLine.test(text) || !(isShared || isHeading)))
      throw invalid(
        invisibleCharacterIn(text, line) ?? `line ${line} is not key=value; correct it, or put # before it`,
      );
    const setting = name === undefined ? undefined : settingOf(name);
    if (setting) {
      if (names.has(name!)) throw invalid(`line ${line}: this key occurs twice`);
      names.add(name!);
      if (isSecretOrLocation(setting) && cutValue.test(text))
        throw invalid(
          `line ${line}: # would cut the value short; put the value in single quotes, or a space before a comment`,
        );
    }
    // In a value, a bare name may be ordinary text.
    const mention = (name ? /(?<![_${])DCACHE_\w+(?=\s*[=:])/ : /(?<![\w${])DCACHE_\w+/).exec(name ? value : text);
    if (!mention) return joinWarnings;
    const reason = name ? 'is part of a value; check the quotes, and put it on its own line' : 'is not assigned';
    return `${file} line ${line}: ${mention[0]} has no effect, because it ${reason}`;
  });
}
