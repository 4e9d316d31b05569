/** Up to two leading words, each followed by a separator, such as `bull:mail:`. */
const prefixPattern = /^(?:\{?[A-Za-z_][a-z_-]{0,15}\}?[:/]){0,2}/;
/** A whole key that is one plain word, such as `counter` or `queue2`. */
const wordPattern = /^[a-z]{1,12}\d{0,3}$/;
/** Too short to be a credential, such as the `1` of `user:1`. */
const shortPattern = /^\w{0,3}$/;

/**
 * Redacts a cache key for a log or error message. Keys often contain session IDs, tokens or addresses, so only the
 * prefix that identifies their kind is kept: `sess:Zk3vQ8pLw1Xc` becomes `sess:*`. The result is printable ASCII.
 */
export function redactKey(key: string): string {
  if (wordPattern.test(key)) return key;
  const prefix = prefixPattern.exec(key)![0];
  return shortPattern.test(key.slice(prefix.length)) ? key : `${prefix}*`;
}
