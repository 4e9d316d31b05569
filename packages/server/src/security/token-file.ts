import { tokenMistake } from '@dcache/base';
import { readTextFile, wordLines } from '@dcache/base/text-file';

/** The access level that a request requires, or that a token grants. */
export type Access = 'metrics' | 'read' | 'write';

/** A line of `--auth-token-file`. */
export interface TokenLine {
  readonly token: string;
  readonly access: Access;
}

/** The minimum token length, which makes guessing impractical. */
const minTokenLength = 16;

/** Tokens are limited to visible ASCII, which HTTP, gRPC and Redis clients can all send. */
const visibleAscii = /^[!-~]+$/;

/** Matches likely typos of `read TOKEN`, such as `read:TOKEN` or `readonly=TOKEN`. */
const readOnlyPrefix = /^read(?![-_]?write)(?:er|[-_]?only)?[^a-z0-9]/i;

/**
 * Reads a token file. Each line is either `TOKEN` for full access, or `read TOKEN` for read-only access. Empty lines
 * and lines that begin with `#` are ignored. The file may have a byte-order mark, any line endings, and spaces around a
 * token. Throws a `TypeError` that names the file and the line, but never contains a token. It also rejects lines that
 * are probably mistakes, such as `read:TOKEN`, because they would silently become full-access tokens.
 */
export function readTokenFile(file: string): readonly TokenLine[] {
  const flag = `--auth-token-file ${file}`;
  const tokens: TokenLine[] = [];
  const seenTokens = new Map<string, { readonly access: Access; readonly line: number }>();
  for (const { number, words, isComment } of wordLines(readTextFile(file, flag))) {
    if (isComment) continue;
    const token = words.at(-1)!;
    const fault = findLineError(words, token);
    if (fault !== undefined) throw new TypeError(`${flag} line ${number} ${fault}`);
    // A valid line with two words is `read TOKEN`.
    const access = words.length === 2 ? 'read' : 'write';
    const earlier = seenTokens.get(token);
    if (earlier && earlier.access !== access)
      throw new TypeError(
        `${flag} line ${number} repeats the token from line ${earlier.line} with a different permission; remove one of them`,
      );
    seenTokens.set(token, { access, line: number });
    tokens.push({ token, access });
  }
  if (tokens.length === 0) throw new TypeError(`${flag} contains no token; each line must be TOKEN or read TOKEN`);
  return tokens;
}

/** Returns what is wrong with a line, or undefined if it is valid. */
function findLineError(words: readonly string[], token: string): string | undefined {
  const invalidCharacter = [...words.join('')].find((character) => !visibleAscii.test(character));
  if (invalidCharacter !== undefined) {
    const code = invalidCharacter.codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0');
    return `contains the character U+${code}, which clients cannot send; tokens must contain only visible ASCII characters`;
  }
  const isWellFormed = words.length === 1 || (words.length === 2 && words[0] === 'read');
  if (words.some((word) => word.startsWith('#')) && !isWellFormed)
    return 'has a comment after the token; move the comment to its own line';
  if (!isWellFormed || token.length < minTokenLength)
    return `is not a valid token; each line must be TOKEN or read TOKEN, where TOKEN has at least ${minTokenLength} characters and no spaces`;
  const looksReadOnly = words.length === 1 && readOnlyPrefix.test(token);
  const mistake = tokenMistake(token) ?? (looksReadOnly ? 'looks read-only, but would grant write access' : undefined);
  if (mistake === undefined) return undefined;
  return `${mistake}; each line must be TOKEN for write access, or read TOKEN (with a space) for read-only access`;
}
