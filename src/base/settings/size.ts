/**
 * Parses a size such as `1048576`, `64kb`, `1.5mb` or `2GiB` to bytes. All units are powers of 1,024. Returns undefined
 * if the text is invalid.
 */
export function parseSize(text: string, round: (bytes: number) => number = Math.round): number | undefined {
  const parts = /^(\d{1,16}(?:\.\d{1,20})?)\s*(?:([kmgt])i?)?b?$/i.exec(text);
  const power = parts?.[2] ? 'kmgt'.indexOf(parts[2].toLowerCase()) + 1 : 0;
  const bytes = parts ? round(Number(parts[1]) * 1024 ** power) : Number.NaN;
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}
