/**
 * Pure functions that detect a protocol from the first bytes of a connection. The result is `more` if these bytes are
 * not sufficient. The function is then called again with all bytes from the start, so the result does not depend on how
 * they arrive.
 */
export type Match = 'yes' | 'no' | 'more';
export type Matcher = (prefix: Uint8Array) => Match;

const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const space = 0x20;

/** Limits for the start of an HTTP/1 request. */
const maxLeadingLineBreakBytes = 8;
const maxMethodBytes = 32;

/** Accepts any of `first` as the first byte. */
export function firstByte(...first: number[]): Matcher {
  return (prefix) => {
    if (prefix.length === 0) return 'more';
    return first.includes(prefix[0]!) ? 'yes' : 'no';
  };
}

/** Accepts exactly these bytes at the start. */
export function preface(bytes: Uint8Array): Matcher {
  return (prefix) => {
    const length = Math.min(prefix.length, bytes.length);
    for (let i = 0; i < length; i++) if (prefix[i] !== bytes[i]) return 'no';
    return prefix.length >= bytes.length ? 'yes' : 'more';
  };
}

/** HTTP/2 with prior knowledge: the client connection preface of RFC 9113 §3.4. gRPC without TLS starts with it. */
export const http2: Matcher = preface(ascii('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'));

/** A TLS record of type handshake and version 3.x: RFC 8446 §5.1. */
export const tls: Matcher = (prefix) => {
  if (prefix.length === 0) return 'more';
  if (prefix[0] !== 0x16) return 'no';
  if (prefix.length === 1) return 'more';
  return prefix[1] === 0x03 ? 'yes' : 'no';
};

/**
 * An HTTP/1 request line: `method SP target SP HTTP/1.`, RFC 9112 §3. Requires the version, because an inline command
 * of another protocol can also start with `GET `. Accepts empty lines before the request line, as required by §2.2.
 */
export const http1: Matcher = (prefix) => {
  let at = 0;
  while (prefix[at] === carriageReturn || prefix[at] === lineFeed) {
    at++;
    if (at > maxLeadingLineBreakBytes) return 'no';
  }
  const methodStart = at;
  while (at < prefix.length && isMethodByte(prefix[at]!)) {
    at++;
    if (at - methodStart > maxMethodBytes) return 'no';
  }
  if (at === prefix.length) return 'more';
  if (at === methodStart || prefix[at] !== space) return 'no';
  const lineEnd = prefix.indexOf(lineFeed, at);
  const afterMethod = prefix.subarray(at, lineEnd === -1 ? prefix.length : lineEnd);
  const lastSpaceAt = afterMethod.lastIndexOf(space);
  const version = afterMethod.subarray(lastSpaceAt + 1);
  // The space at index 0 precedes the target, so the version needs a later one.
  const isVersion = lastSpaceAt > 0 && beginsHttp1(version);
  if (isVersion) return 'yes';
  return lineEnd === -1 ? 'more' : 'no';
};

/**
 * RESP: an array of arguments, or an inline command, which can be any text and may start with spaces or quotes. Must
 * come after `http1` in the list of routes.
 */
export const resp: Matcher = (prefix) => {
  const [first] = prefix;
  if (first === undefined) return 'more';
  const isText = first > space && first < 0x7f;
  return isText || whiteSpace.includes(first) ? 'yes' : 'no';
};

const whiteSpace: readonly number[] = [0x20, 0x09, 0x0a, 0x0b, 0x0c, 0x0d];

/** Whether `bytes` start with the complete text `HTTP/1.`. */
function beginsHttp1(bytes: Uint8Array): boolean {
  return bytes.length >= versionStart.length && versionStart.every((byte, i) => bytes[i] === byte);
}

const versionStart = ascii('HTTP/1.');

/** Whether a byte can appear in a method: a letter, `-` or `_`. This is a subset of `token` in RFC 9110 §5.6.2. */
function isMethodByte(byte: number): boolean {
  return (byte >= 0x41 && byte <= 0x5a) || (byte >= 0x61 && byte <= 0x7a) || byte === 0x2d || byte === 0x5f;
}

function ascii(text: string): Uint8Array {
  return Uint8Array.from(text, (letter) => letter.charCodeAt(0));
}
