/** The reader of dotenv files, for `--conf`, `--dotenv` and `--env-file`. */
import dotenv from 'dotenv';

export interface DotenvLine {
  /** Empty if the line continues a quoted value. */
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
  /** For each value that Docker Compose would read differently. They quote no value, because it can be a secret. */
  readonly warnings: readonly string[];
}

const hasPrefix = (text: string): boolean => /^[^\w#]*(?:export\s+)?DCACHE_/i.test(text);

/**
 * The library skips invalid lines and reports no positions, so this adds the lines for checks and messages. The warnings concern the
 * variables for which `isSetting` is true, and those that their placeholders name.
 */
export function parseDotenv(content: string, file: string, isSetting: (name: string) => boolean = hasPrefix): Dotenv {
  const variables = dotenv.parse(content);
  const written = new Map<string, { readonly line: number; value: string }>();
  let open: { readonly name: string; readonly quote: string } | undefined;
  const lines = content.split(/\r?\n/).map((text, index) => {
    if (open !== undefined) {
      written.get(open.name)!.value += `\n${text}`;
      if (text.includes(open.quote)) open = undefined;
      return { text: '', name: undefined, hasPrefix: false };
    }
    const [, head, name, quote] = /^(\s*(?:export\s+)?([\w.-]+)(?:\s*=|:\s)\s*)(?:(["'`])(?!.*\3))?/.exec(text) ?? [];
    if (name) written.set(name, { line: index + 1, value: text.slice(head!.length) });
    if (name && quote && Object.hasOwn(variables, name) && variables[name]!.includes('\n')) open = { name, quote };
    return { text, name, hasPrefix: hasPrefix(text) };
  });
  const quoted = [...written].flatMap(([name, { value }]) => (value.startsWith("'") ? name : []));
  const used = new Set([...written.keys()].filter(isSetting));
  // The loop also visits the names that it adds.
  for (const name of used)
    for (const [, other] of written.get(name)?.value.matchAll(/\$\{?(\w+)/g) ?? []) used.add(other!);
  const warnings = [...written].flatMap(([name, { line, value }]) => {
    const difference = used.has(name) && differenceFromCompose(value);
    return difference ? `${file} line ${line}: ${difference}` : [];
  });
  return { variables, lines, quoted: new Set(quoted), warnings };
}

/** `value` is the text after the `=`. The rules are those observed with Docker Compose 5.5. */
function differenceFromCompose(value: string): string | undefined {
  const [quote] = value;
  if (quote === '`') return 'backticks are quotes here, but Compose keeps them in the value; use single quotes';
  if (quote !== '"' && quote !== "'") {
    if (/^(?:[^#]*[^# ])?#/.test(value))
      return '# begins a comment here, but Compose keeps it in the value; add quotes, or a space between the value and the comment';
    return value.split('#')[0]!.includes('\\$') ? escapeDifference : undefined;
  }
  const [, inside, rest] = new RegExp(`^${quote}((?:\\\\.|[^\\\\${quote}])*)${quote}(.*)$`, 's').exec(value) ?? [];
  if (inside === undefined || !/^\s*(#|$)/.test(rest!))
    return 'the quotes do not enclose the whole value, so Compose reads it differently; put all of it in one pair of quotes';
  const escapes = quote === '"' ? /^\\[abftv0"\\$]/ : /^\\'/;
  return inside.match(/\\./gs)?.some((pair) => escapes.test(pair)) ? escapeDifference : undefined;
}

const escapeDifference =
  'a backslash stays in the value here, but Compose takes it for an escape; use quotes in which the value needs no escape';
