/**
 * Throws if a condition is false that must hold in correct code. A failure is always a bug in this code. For errors
 * caused by a peer, a disk or a user, use the error class of the package. On frequent paths, call it only after the
 * condition has failed if the message contains numbers: building it costs more than most checks.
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
