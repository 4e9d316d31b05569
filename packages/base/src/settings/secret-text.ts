/** Helpers for files and arguments that contain secrets. Error messages never include any part of a secret. */

/**
 * Decodes UTF-8, and UTF-16 with a byte-order mark, which some editors and shells write. Throws a `TypeError` that
 * begins with `name`.
 */
export function secretText(bytes: Uint8Array, name: string): string {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return new TextDecoder('utf-16le').decode(bytes);
  // For big-endian input, swap each pair of bytes.
  if (first === 0xfe && second === 0xff && bytes.length % 2 === 0)
    return new TextDecoder('utf-16le').decode(bytes.map((_, at) => bytes[at ^ 1]!));
  if (bytes.includes(0))
    throw new TypeError(
      `${name} contains NUL bytes, so it is either binary or UTF-16 without a byte order mark; save it as UTF-8`,
    );
  return new TextDecoder().decode(bytes);
}

/** Matches the ways in which users might spell a token's permission. */
const permission = '(?:read(?:er|[-_]?only)?|ro|write(?:r)?|read[-_]?write|rw)';
/** Punctuation between a permission and a token. Apart from `=` padding, none of it occurs in base64 or base64url. */
const separator = '[:=,;|#@>()[\\]{}]';

/** Common mistakes in a token file, such as `read:TOKEN`, `TOKEN:rw`, `"TOKEN"`, `<token>` or `token=TOKEN`. */
const tokenMistakes: readonly (readonly [pattern: RegExp, fault: string])[] = [
  [new RegExp(`^[[(<]?${permission}${separator}+[^=]`, 'i'), 'has no space between the permission and the token'],
  [new RegExp(`${separator}${permission}[\\])>]?$`, 'i'), 'has a permission after the token'],
  [/^[[{]?["'`]|["'`][\]},;]?$/, 'has quotes, which would become part of the token; remove them'],
  [/^(?:\$\{.*\}|\$\(.*\)|\{\{.*\}\}|<.*>|\$[A-Z]+_[A-Z_]+)$/, 'is a placeholder; replace it with the token'],
  [/^(?:[a-z]+[-_]){0,4}(?:token|bearer|secret|password)[:=][^=]/i, 'has a name before the token; remove the name'],
  [/^;/, 'begins with a semicolon; only # begins a comment'],
  [/^[^a-z0-9]*$/i, 'has no letter or digit, so it does not look like a token; only # begins a comment'],
];

/** Describes a likely mistake in a token, such as stray quotes. Returns undefined if the token looks fine. */
export function tokenMistake(word: string): string | undefined {
  return tokenMistakes.find(([pattern]) => pattern.test(word))?.[1];
}

/** Messages use this placeholder to show the format of a URL, so it is not redacted. */
const exampleLogin = 'user:password@host';

/**
 * Removes URL credentials and the values of unknown flags from a message, because errors quote arguments and end up in
 * logs.
 */
export function withoutSecrets(message: string): string {
  return (
    message
      // `redis://LOGIN@host` becomes `redis://(secret)@host`.
      .replace(/\b((?:redis|valkey|http)s?:\/+)(\S*)@(\w*)/gi, (url, scheme, login, host) =>
        `${login}@${host}` === exampleLogin ? url : `${scheme}(secret)@${host}`,
      )
      // `unknown option '--flag=VALUE'` becomes `unknown option '--flag'`.
      .replace(/(unknown option '--[^=']*)=.*?'(?=\s|$)/s, "$1'")
  );
}
