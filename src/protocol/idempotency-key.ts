import { DcacheError } from './errors.ts';

/** Maximum length of a key in bytes. */
export const maxIdempotencyKeyBytes = 255;

/**
 * Parses an optional `Idempotency-Key` header. The draft requires a quoted string (RFC 8941 §3.3.3), but many clients
 * omit the quotes, so both forms give the same key. Throws `bad-argument` for an empty key, more than 255 bytes,
 * several keys, or parameters. An invalid header is never ignored, because the client relies on it.
 *
 * @see draft-ietf-httpapi-idempotency-key-header-07 §2.1
 */
export function parseIdempotencyKey(header: string | readonly string[] | undefined): string | undefined {
  if (header === undefined) return undefined;
  const key = typeof header === 'string' ? (parseQuoted(header) ?? unquotedKey.exec(header)?.[0]) : undefined;
  if (key === undefined || key.length > maxIdempotencyKeyBytes)
    throw new DcacheError(
      'bad-argument',
      `Idempotency-Key must be a single key of 1 to ${maxIdempotencyKeyBytes} visible ASCII characters, optionally quoted, such as "8e03978e-40d5-43dd-bc93-6894a57f9324", got ${JSON.stringify(String(header).slice(0, 40))}`,
    );
  return key;
}

/** Visible ASCII without quotes, backslashes and commas. A comma would separate two headers. */
const unquotedKey = /^[\x21\x23-\x2b\x2d-\x5b\x5d-\x7e]+$/;
/** Printable ASCII in double quotes, where a backslash escapes a quote or a backslash. */
const quotedKey = /^"((?:[\x20\x21\x23-\x5b\x5d-\x7e]|\\["\\])+)"$/;

function parseQuoted(header: string): string | undefined {
  return quotedKey.exec(header)?.[1]?.replace(/\\(.)/g, '$1');
}
