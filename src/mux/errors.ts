/**
 * - `address-in-use`: another process listens on the address
 * - `bind-failed`: listening failed for another reason; see `cause`
 */
export type MuxErrorCode = 'address-in-use' | 'bind-failed';

export class MuxError extends Error {
  override readonly name = 'MuxError';
  readonly code: MuxErrorCode;

  constructor(code: MuxErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
