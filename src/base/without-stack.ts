/**
 * Removes the stack trace from an error that is stored as a module constant. The trace would reference the objects that
 * loaded the module, and so keep a replaced node and all its data in memory.
 */
export function withoutStack<Kind extends Error>(error: Kind): Kind {
  error.stack = String(error);
  return error;
}
