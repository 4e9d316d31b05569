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

/** The ways in which shells, templates and manuals refer to a value, such as `${TOKEN}`, `%TOKEN%` or `<token>`. */
const placeholder = /^(?:\$\{.*\}|\$\(.*\)|\{\{.*\}\}|<.*>|\$[A-Z]+_[A-Z\d_]+|%[A-Z]+_[A-Z\d_]+%)$/;

/** Describes text that was meant for a shell or a template, and would become part of a token. */
export function tokenMistake(word: string): string | undefined {
  if (/^[[{]?["'`]|["'`][\]},;]?$/.test(word)) return 'has quotes, which would become part of the token; remove them';
  return placeholder.test(word) ? 'is a placeholder; replace it with the token' : undefined;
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
