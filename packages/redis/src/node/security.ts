/** What a token allows. */
export type Access = 'read' | 'write';

/** Throws a `DcacheError` if the token in `authorization` does not allow the access. */
export type Authorize = (authorization: string | undefined, access: Access) => void;

/** Calls `revoked` when the token is revoked. Returns a function that stops this. */
export type HoldToken = (authorization: string | undefined, access: Access, revoked: () => void) => () => void;

/** Prevents an exception in a client input handler from crashing the process. */
export interface Guard {
  /** If `handler` throws, logs the cause and calls `failed`. */
  run(source: 'client', handler: () => void, failed?: (error: Error) => void): void;
}
