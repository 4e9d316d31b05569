/*
 * The rule for all reused memory (docs/design/store.md#lent-buffers):
 *
 *   A view passed to a function, or obtained from a reused buffer, is valid only until the call or request ends. Copy
 *   it to keep it longer, or to pass it to a socket, a thread or another client. Only a buffer's single owner may
 *   release it.
 *
 * A view that breaks this rule usually still holds the right bytes, until a slow reader meets a busy writer. Tests
 * therefore overwrite memory as soon as it is released, so that a stale view fails the first test that uses it.
 */

const shouldOverwrite = globalThis.process?.env?.['OVERWRITE_REUSED_MEMORY'] === '1';

/** Declares that the first `length` bytes may be reused. In tests, this overwrites them; otherwise, it does nothing. */
export function markReusable(bytes: Uint8Array, length?: number): void {
  if (shouldOverwrite) bytes.fill(0xdb, 0, length);
}
