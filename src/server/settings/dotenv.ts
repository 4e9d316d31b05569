/* The reader of dotenv files, for `--conf`, `--dotenv` and `--env-file`. */
import dotenv from 'dotenv';

export interface DotenvLine {
  /** The line's text. Empty if the line continues a quoted value. */
  readonly text: string;
  /** The variable that the line assigns. */
  readonly name: string | undefined;
  /** Whether the line begins with `DCACHE_`, even if it is invalid. */
  readonly hasPrefix: boolean;
}

export interface Dotenv {
  readonly variables: Record<string, string>;
  readonly lines: readonly DotenvLine[];
  /** The variables whose values are in single quotes. */
  readonly quoted: ReadonlySet<string>;
  /**
   * Warnings about settings that have no effect, or that Docker Compose would read differently. They never quote a
   * value, because it may be a secret.
   */
  readonly warnings: readonly string[];
}

/** Whether a name or line begins with `DCACHE_`, ignoring `export` and stray punctuation. False for a comment. */
const hasPrefix = (text: string): boolean => /^[^\w#]*(?:export\s+)?DCACHE_/i.test(text);

/** The beginning of an assignment, up to its value. */
const assignment = /^\s*(?:export\s+)?([\w.-]+)(?:\s*=|:\s)\s*/;

/** Matches a mention of a setting. A bare lowercase name is excluded, because it may be a secret on its own line. */
const mention = /(?<![\w${])(?:DCACHE_\w+|[Dd]cache_\w+(?=\s*[=:]|\s+\S))/;
/**
 * Matches a setting inside another value. It is stricter: a bare name may be text, and `dcache_1:9000` is an address.
 */
const mentionInValue = /(?<![\w${])DCACHE_\w+(?=\s*[=:])/;

interface Statement {
  /** The line number on which the statement starts. */
  readonly line: number;
  /** The statement's lines. There is more than one if a quoted value spans lines. */
  readonly texts: readonly [string, ...string[]];
  /** The variable being assigned. Undefined if the statement is not an assignment. */
  readonly name: string | undefined;
  /** The raw value, including its quotes and comment. */
  readonly value: string;
  /** Whether this is a line such as `Cache:`. The dotenv library would mistake the next assignment for its value. */
  readonly isHeading: boolean;
}

/**
 * Parses a dotenv file. The library skips invalid lines and reports no positions, so this also returns the lines for
 * validation. Warnings cover the variables that match `isSetting`, and any variables that they reference.
 */
export function parseDotenv(content: string, file: string, isSetting: (name: string) => boolean = hasPrefix): Dotenv {
  const statements = parseStatements(content.replace(/\r\n?/g, '\n'));
  // Hide headings from the library by replacing them with comments.
  const variables = dotenv.parse(statements.flatMap(({ texts, isHeading }) => (isHeading ? '#' : texts)).join('\n'));
  const assignments = new Map(
    statements.flatMap((statement) => (statement.name ? [[statement.name, statement] as const] : [])),
  );
  const relevantNames = new Set([...assignments.keys()].filter(isSetting));
  // The loop also visits the names that it adds.
  for (const name of relevantNames)
    for (const other of placeholdersIn(assignments.get(name)?.value ?? '')) relevantNames.add(other);
  const warnings = statements.flatMap((statement) => {
    const { name = '', line, value } = statement;
    // Only the last assignment to a variable takes effect.
    const isEffective = relevantNames.has(name) && assignments.get(name) === statement;
    const difference = isEffective
      ? (differenceFromCompose(value) ?? forwardReferenceWarning(statement, assignments))
      : undefined;
    return [
      ...(difference ? [`line ${line}: ${difference}`] : []),
      ...ignoredSettingWarnings(statement, variables, isSetting),
    ];
  });
  return {
    variables,
    lines: statements.flatMap(({ texts: [text, ...rest], name }) => [
      { text, name, hasPrefix: hasPrefix(text) },
      ...rest.map(() => ({ text: '', name: undefined, hasPrefix: false })),
    ]),
    quoted: new Set([...assignments].flatMap(([name, { value }]) => (value.startsWith("'") ? name : []))),
    warnings: warnings.map((warning) => `${file} ${warning}`),
  };
}

/** Splits a file into statements: single lines, or all lines of an assignment with a multiline quoted value. */
function parseStatements(content: string): Statement[] {
  const lines = content.split('\n');
  // Matches a quoted value, which may span lines and contain escaped quotes, and any comment after it.
  const quotedValue = /(["'`])(?:\\\1|(?!\1)[\s\S])*\1[^\S\n]*(?:#[^\n]*)?(?=\n|$)/y;
  const statements: Statement[] = [];
  let at = 0;
  // The position of line `at` in `content`.
  let offset = 0;
  while (at < lines.length) {
    const first = lines[at]!;
    const isHeading = isHeadingOf(first, lines[at + 1] ?? '');
    const [head = '', name] = assignment.exec(first) ?? [];
    quotedValue.lastIndex = offset + head.length;
    const value = (name && quotedValue.exec(content)?.[0]) ?? first.slice(head.length);
    const texts = [first, ...value.split('\n').slice(1)] as const;
    statements.push({ line: at + 1, texts, name, value, isHeading });
    at += texts.length;
    offset += head.length + value.length + 1;
  }
  return statements;
}

/** Whether `line` is a label such as `Cache:` above the assignment `next`. */
function isHeadingOf(line: string, next: string): boolean {
  // A setting's value may be on the next line. A Base64 secret there looks like an assignment because of its `=`
  // padding, but does not make this line a heading.
  const isNextLineValue = hasPrefix(line) && !hasPrefix(next) && /^\s*[\w-]+==?\s*$/.test(next);
  return !isNextLineValue && /^\s*(?:export\s+)?[\w.-]+:$/.test(line) && assignment.test(next);
}

/** Returns a warning for each line that mentions a setting without assigning it. */
function ignoredSettingWarnings(
  { line, texts, name, isHeading }: Statement,
  variables: Dotenv['variables'],
  isSetting: (name: string) => boolean,
): string[] {
  const isAssigned = name !== undefined && Object.hasOwn(variables, name);
  return texts.flatMap((text, at) => {
    const startsAssignment = isAssigned && at === 0;
    // Search the line without the statement's own `NAME=` and without any comment.
    const code = (startsAssignment ? text.replace(assignment, '') : text).replace(/(^|\s)#.*/, '');
    const prefixedName = (isAssigned ? mentionInValue : mention).exec(code)?.[0];
    const leadingName = startsAssignment || isHeading ? undefined : /^\s*([\w.-]+)\s*[=:]/.exec(code)?.[1];
    const setting = prefixedName ?? (leadingName && isSetting(leadingName) ? leadingName : undefined);
    if (setting === undefined) return [];
    const remedy = isAssigned
      ? `because it is part of the value that begins on line ${line}; check the quotes, and put it on its own line`
      : `because the line is not an assignment; write ${setting}=value`;
    return `line ${line + at}: ${setting} may have no effect, ${remedy}`;
  });
}

/** Returns the names of the variables that a value references, skipping the escape `$$`. */
function placeholdersIn(value: string): string[] {
  return [...value.matchAll(/\$\$|\$\{?(\w+)/g)].flatMap(([, name]) => name ?? []);
}

/** Returns a warning if a value references a variable that the file assigns later. */
function forwardReferenceWarning(
  { line, value }: Statement,
  assignments: ReadonlyMap<string, Statement>,
): string | undefined {
  const names = value.startsWith("'") ? [] : placeholdersIn(value.replace(/\s#.*/, ''));
  const laterLine = names.map((name) => assignments.get(name)?.line ?? 0).find((other) => other > line);
  if (laterLine === undefined) return undefined;
  return `a placeholder takes its value from line ${laterLine}, but Compose uses only earlier lines; move that line up`;
}

/**
 * Describes how Docker Compose would read the text after `=` differently, if at all. Based on observing Compose 5.5.
 */
function differenceFromCompose(value: string): string | undefined {
  const [quote] = value;
  if (quote === '`') return 'backticks are quotes here, but Compose keeps them in the value; use single quotes';
  if (quote !== '"' && quote !== "'") {
    // Check whether the first `#` has no space before it.
    if (/^(?:[^#]*[^# ])?#/.test(value))
      return '# begins a comment here, but Compose keeps it in the value; add quotes, or a space between the value and the comment';
    return value.split('#')[0]!.includes('\\$') ? escapeDifference : undefined;
  }
  // Split the value at its first unescaped closing quote.
  const [, inside, rest] = new RegExp(`^${quote}((?:\\\\.|[^\\\\${quote}])*)${quote}(.*)$`, 's').exec(value) ?? [];
  if (inside === undefined || !/^\s*(#|$)/.test(rest!))
    return 'the quotes do not enclose the whole value, so Compose reads it differently; put all of it in one pair of quotes';
  // The escapes that Compose interprets but the dotenv library does not.
  const escapes = quote === '"' ? /^\\[abftv0"\\$]/ : /^\\'/;
  return inside.match(/\\./gs)?.some((pair) => escapes.test(pair)) ? escapeDifference : undefined;
}

const escapeDifference =
  'a backslash stays in the value here, but Compose treats it as an escape; change the type of quotes so that the value needs no escape';
