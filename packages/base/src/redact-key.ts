/** Up to two leading words, each followed by a separator, such as `bull:mail:`. */
const prefixPattern = /^(?:\{?[A-Za-z_][a-z_-]{0,15}\}?[:/]){0,2}/;
/** A whole key that is one plain word, such as `counter` or `queue2`. */
const wordPattern = /^[a-z]{1,12}\d{0,3}$/;
/** Too short to be a credential, such as the `1` of `user:1`. */
const shortPattern = /^\w{0,3}$/;

/**
 * A cache key as it may appear in a log or an error message. Keys often contain session ids, tokens or addresses, so
 * only the prefix that tells their kind stays: `sess:Zk3vQ8pLw1Xc` becomes `sess:*`. The result is printable ASCII.
 */
export function redactKey(key: string): string {
  if (wordPattern.test(key)) return key;
  const prefix = prefixPattern.exec(key)![0];
  return shortPattern.test(key.slice(prefix.length)) ? key : `${prefix}*`;
}
