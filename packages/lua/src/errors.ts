/**
 * - `invalid`: the source does not compile, or the code of a library has failed. The message matches Redis's
 * - `memory`: the script needs too much memory or stack, and was ended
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
