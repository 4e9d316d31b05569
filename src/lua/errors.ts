/**
 * - `invalid`: the source does not compile, or a library failed to load. The message matches Redis's.
 * - `memory`: the script was aborted because it used too much memory or stack.
 */
export type LuaErrorCode = 'invalid' | 'memory';

export class LuaError extends Error {
  override readonly name = 'LuaError';
  readonly code: LuaErrorCode;

  constructor(code: LuaErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

export function outOfMemoryError(): LuaError {
  return new LuaError('memory', 'the script takes too much memory');
}
