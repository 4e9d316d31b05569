/*
 * Implements Docker Compose's interpolation: `$NAME`, `${NAME}`, `$$`, and the operators `-`, `?` and `+`, each with an
 * optional colon and a nested argument. Unlike in Compose, an unset variable stays in the text, so that the caller can
 * reject it.
 */

/** These limits stop cycles and exponential expansion. */
const maxSteps = 1_000;
const maxLength = 65_536;

export interface Variables {
  /** Environment variables. They take precedence, and are not expanded further. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Variables from dotenv files, which may reference other variables. */
  readonly file?: Readonly<Record<string, string>> | undefined;
  /** The names in `file` whose values are in single quotes. */
  readonly quoted?: ReadonlySet<string> | undefined;
}

export interface Interpolated {
  readonly text: string;
  /** The names of the variables that have no value. */
  readonly missing: readonly string[];
}

/** Expands the placeholders in a template. If `needsBraces` is set, `$$` and `$NAME` are ordinary text. */
export function interpolate(template: string, variables: Variables, needsBraces: boolean): Interpolated {
  const environment = new Map(Object.entries(variables.environment));
  const file = new Map(Object.entries(variables.file ?? {}));
  const missing: string[] = [];
  let steps = 0;

  /**
   * Expands `text` recursively. `parents` names the file variables that are currently being expanded, to detect cycles.
   * `isBareNameLiteral` is like `needsBraces`, but is also set within a single-quoted value.
   */
  function expand(text: string, parents: readonly string[], isBareNameLiteral: boolean): string {
    // Matches `$$`, `$NAME`, `${NAME}`, or `${NAME` followed by an optional colon and an operator.
    const placeholderStart = /\$(?:\$|([a-z_]\w*)|\{(\w+)(?:\}|(:?)([-?+])))/iy;
    let result = '';
    let at = 0;
    while (at < text.length && steps < maxSteps && result.length < maxLength) {
      placeholderStart.lastIndex = at;
      const mayBePlaceholder = !isBareNameLiteral || text[at + 1] === '{';
      const match = mayBePlaceholder ? placeholderStart.exec(text) : null;
      const [head, bareName, bracedName, colon, operator] = match ?? [];
      const name = bracedName ?? bareName;
      if (head === undefined || name === undefined) {
        // Copy an ordinary character, or one dollar sign for `$$`.
        result += text[at];
        at += head?.length ?? 1;
        continue;
      }
      const end = operator ? endOfBraces(text, at + head.length) : at + head.length;
      if (end === undefined) break;
      steps++;
      const found = lookUp(name, parents);
      const argument = (): string => expand(text.slice(at + head.length, end - 1), parents, isBareNameLiteral);
      // With a colon, an empty variable counts as unset.
      const value = applyOperator(colon && found === '' ? undefined : found, operator, argument);
      if (value === undefined) missing.push(name);
      result += value ?? text.slice(at, end);
      at = end;
    }
    return result + text.slice(at);
  }

  /** Returns a variable's expanded value. A variable that refers to itself, even indirectly, counts as unset. */
  function lookUp(name: string, parents: readonly string[]): string | undefined {
    const text = parents.includes(name) ? undefined : file.get(name);
    const isBareNameLiteral = needsBraces || variables.quoted?.has(name) === true;
    return environment.get(name) ?? (text && expand(text, [...parents, name], isBareNameLiteral));
  }

  return { text: expand(template, [], needsBraces), missing };
}

/** `+` substitutes the argument if the variable is set, and `-` if it is unset. Undefined means that it is missing. */
function applyOperator(
  value: string | undefined,
  operator: string | undefined,
  argument: () => string,
): string | undefined {
  if (operator === '+') return value === undefined ? '' : argument();
  return operator === '-' ? (value ?? argument()) : value;
}

/** The position after the brace that closes an open placeholder, or undefined if there is no such brace. */
function endOfBraces(text: string, from: number): number | undefined {
  for (let at = from, depth = 1; at < text.length; at++) {
    if (text[at] === '{') depth++;
    if (text[at] === '}' && --depth === 0) return at + 1;
  }
  return undefined;
}
