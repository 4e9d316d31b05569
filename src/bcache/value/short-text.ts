/** Longer strings are rarely property names or repeated values. */
const maxLength = 24;
/** Recently repeated strings, indexed by hash. */
const recentStrings: string[] = new Array<string>(2048).fill('');
/** The hash of the last text that was read for each slot. */
const recentHashes = new Int32Array(recentStrings.length);

/** Returns the slot of a text that has just repeated, or -1. */
function repeatedSlot(hash: number): number {
  const slot = hash & (recentStrings.length - 1);
  if (recentHashes[slot] === hash) return slot;
  // Most values are unique. They must not displace the property names, or outlive their first garbage collection.
  recentHashes[slot] = hash;
  return -1;
}

/** Reads Latin-1 text. A short string that was read repeatedly is reused, which saves a call into Node.js. */
export function readLatin1(buffer: Buffer, start: number, end: number): string {
  const length = end - start;
  if (length > maxLength) return buffer.toString('latin1', start, end);
  let hash = length;
  for (let at = start; at < end; at++) hash = (Math.imul(hash, 31) + buffer[at]!) | 0;
  const slot = repeatedSlot(hash);
  if (slot < 0) return buffer.toString('latin1', start, end);
  const cachedText = recentStrings[slot]!;
  let isSame = cachedText.length === length;
  for (let i = 0; isSame && i < length; i++) isSame = cachedText.charCodeAt(i) === buffer[start + i];
  if (!isSame) recentStrings[slot] = buffer.toString('latin1', start, end);
  return recentStrings[slot]!;
}
