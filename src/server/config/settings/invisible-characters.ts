/** Matches unusual spaces and zero-width characters, which often come from web pages and word processors. */
const invisible = /(?! )[\p{Z}\p{Cf}]/u;

/** Describes the first invisible character outside comments, and its position. Returns undefined if there is none. */
export function invisibleCharacterIn(text: string, firstLine = 1): string | undefined {
  for (const [at, line] of text.split('\n').entries()) {
    // Ignore a comment, which begins with `#`, `;` or `//` at the start of the line or after a space or tab.
    const found = invisible.exec(line.split(/(?:^|[ \t])(?:[#;]|\/\/)/, 1)[0]!);
    if (!found) continue;
    const code = found[0].codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0');
    const name = code === '00A0' || code === '202F' ? 'a no-break space' : 'an invisible character';
    return `line ${firstLine + at}, column ${found.index + 1} has ${name} (U+${code}); remove it, or replace it with a plain space`;
  }
  return undefined;
}

/**
 * Whether a value starts or ends with an invisible character, or contains a comment that the parser missed because an
 * unusual space precedes its `#`. Surrounding whitespace does not count, because settings are trimmed.
 */
export function hasInvisibleEdge(value: unknown): boolean {
  return typeof value === 'string' && /^\p{Cf}|\p{Cf}$|(?! )\p{Z}#/u.test(value.trim());
}
