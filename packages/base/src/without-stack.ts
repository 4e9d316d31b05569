/**
 * For an error that is a constant of its module. Its stack would refer to the objects that loaded the module, and so keep
 * a replaced node and all its data in memory.
 */
export function withoutStack<Kind extends Error>(error: Kind): Kind {
  error.stack = String(error);
  return error;
}
