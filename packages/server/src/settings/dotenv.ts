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
}

/** The library skips invalid lines and reports no positions, so this adds the lines for checks and messages. */
export function parseDotenv(content: string): Dotenv {
  const variables = dotenv.parse(content);
  let quote: string | undefined;
  const lines = content.split(/\r?\n/).map((text) => {
    if (quote !== undefined) {
      if (text.includes(quote)) quote = undefined;
      return { text: '', name: undefined, hasPrefix: false };
    }
    const [, name, opened] = /^\s*(?:export\s+)?([\w.-]+)(?:\s*=|:\s)\s*(?:(["'`])(?!.*\2))?/.exec(text) ?? [];
    if (name && Object.hasOwn(variables, name) && variables[name]!.includes('\n')) quote = opened;
    return { text, name, hasPrefix: /^[^\w#]*(?:export\s+)?DCACHE_/i.test(text) };
  });
  const quoted = lines.flatMap(({ text, name }) => (name && /^[^=:]*[=:]\s*'/.test(text) ? name : []));
  return { variables, lines, quoted: new Set(quoted) };
}
