import type { CallMetadata, StatusError } from '@dcache/grpc';
import { DcacheError, errorMetadata, toDcacheError } from '@dcache/protocol/commands';
import type { Access, Tokens } from '../security/tokens.js';

/** Throws a `DcacheError` if the token in `authorization` does not allow the access. */
export type Authorize = (authorization: string | undefined, access: Access) => void;

/** Registers a callback that runs if a token is revoked, and returns a function that unregisters it. */
export type HoldToken = Tokens['hold'];

/** Creates the error for a call whose token was revoked. */
export function revokedError(): DcacheError {
  return new DcacheError('unauthenticated', 'the token for this call was revoked');
}

/** Calls that need no token: health probes, and the call by which a client decides whether to send its token. */
const publicCalls = /^\/(grpc\.health\.|dcache\.v1\.Admin\/Identify$)/;
/** Calls that do not write. */
const readOnlyCalls =
  /^\/(pb\.Cache\/(Get|GetServers)|dcache\.v1\.Cache\/(Get|GetMany|GetNear|Scan|Watch|Near)|dcache\.v1\.Admin\/(Status|SnapshotSave)|grpc\.reflection\.\S+)$/;

/** Whether a gRPC call is read-only. */
export function isReadOnlyCall(path: string): boolean {
  return publicCalls.test(path) || readOnlyCalls.test(path);
}

/** Returns a check that rejects unauthorized gRPC calls before their handler runs. */
export function createTokenCheck(
  authorize: Authorize,
): (path: string, metadata: CallMetadata) => StatusError | undefined {
  return (path, metadata) => {
    if (publicCalls.test(path)) return undefined;
    try {
      authorize(metadata.get('authorization')[0]?.toString(), readOnlyCalls.test(path) ? 'read' : 'write');
      return undefined;
    } catch (thrown) {
      const error = toDcacheError(thrown);
      const trailers = { [errorMetadata]: error.code };
      return { code: error.grpcStatus, details: error.message, metadata: { getMap: () => trailers } };
    }
  };
}
