/** Helpers for files and arguments that contain secrets. Error messages never include any part of a secret. */

/** The ways in which shells, templates and manuals refer to a value, such as `${TOKEN}`, `%TOKEN%` or `<token>`. */
const placeholder = /^(?:\$\{.*\}|\$\(.*\)|\{\{.*\}\}|<.*>|\$[A-Z]+_[A-Z\d_]+|%[A-Z]+_[A-Z\d_]+%)$/;

/** Describes text that was meant for a shell or a template, and would become part of a token or secret. */
export function tokenMistake(word: string, noun = 'token'): string | undefined {
  if (/^[[{]?["'`]|["'`][\]},;]?$/.test(word)) return `has quotes, which would become part of the ${noun}; remove them`;
  return placeholder.test(word) ? `is a placeholder; replace it with the ${noun}` : undefined;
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
