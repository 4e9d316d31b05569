/** The access level that a token grants. */
export type Access = 'read' | 'write';

/** Throws a `DcacheError` unless the token in `authorization` grants the requested access. */
export type Authorize = (authorization: string | undefined, access: Access) => void;

/** Calls `onRevoked` when the token is revoked. Returns a function that unregisters the callback. */
export type HoldToken = (authorization: string | undefined, access: Access, onRevoked: () => void) => () => void;

/** Prevents an exception in a client input handler from crashing the process. */
export interface Guard {
  /** If `handler` throws, logs the cause and calls `onError`. */
  run(source: 'client', handler: () => void, onError?: (error: Error) => void): void;
}
