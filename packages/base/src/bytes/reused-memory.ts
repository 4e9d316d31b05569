/*
 * The rule for all memory that is used again (docs/design/store.md#lent-buffers):
 *
 *   A view that a function is given, or that a reused buffer hands out, is valid until the call or the request ends. Code that keeps it
 *   longer, or passes it to a socket, a thread or another client, copies it. Only the single owner of a buffer gives it back.
 *
 * A view that breaks the rule usually still has the right bytes, until a slow reader meets a busy writer. So tests overwrite memory at
 * the moment at which it is given back, and each such view shows in the first test that uses it.
 */

const isChecked = globalThis.process?.env?.['OVERWRITE_REUSED_MEMORY'] === '1';

/** Call it when the first `length` bytes become free for another use. It only has an effect in tests. */
export function markReusable(bytes: Uint8Array, length?: number): void {
  if (isChecked) bytes.fill(0xdb, 0, length);
}
