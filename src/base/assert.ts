/**
 * Throws if an invariant is violated, which always indicates a bug. For errors caused by a peer, a disk or a user, use
 * the package's error class instead. On hot paths, test the condition first if the message contains numbers, because
 * building the message costs more than most checks.
 */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/** Marks a branch that the types exclude, such as the default of an exhaustive switch. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${String(value)}`);
}

/** A failed assertion. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}
