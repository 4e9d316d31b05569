import { adminService, grpcIdentity, v1IdentifyRequest, v1StatusRequest } from '@dcache/protocol';
import { AttemptError, type Link } from './link.js';

/** Who answers on a connection. After a reconnection, the address may belong to someone else. */
export interface Identity {
  /** Empty if the node belongs to no cluster. */
  readonly cluster: string;
  readonly node: string;
  readonly connection: object | undefined;
  /** Whether it needed the token: the server runs a version up to 0.6.0, or a proxy before it demands one. */
  readonly isFromStatus: boolean;
}

const connectMs = 2_000;
const timeoutMs = 4_000;

/**
 * Asks a server who it is, without the token. Servers up to 0.6.0 tell that only in their status, which needs the token.
 * Any other gRPC server refuses the first question in the same way, so `mayGetToken` decides whether the second is asked.
 * Resolves with undefined if it is not. Rejects with an `AttemptError`.
 */
export async function identify(link: Link, mayGetToken: () => Promise<boolean>): Promise<Identity | undefined> {
  const nowMs = performance.now();
  const limit = { deadlineMs: nowMs + timeoutMs, connectByMs: nowMs + connectMs, signal: undefined };
  try {
    const { cluster, node } = await link.call(adminService.identify, v1IdentifyRequest(), limit);
    return { cluster, node, connection: link.connection, isFromStatus: false };
  } catch (error) {
    if (!(error instanceof AttemptError && ['unsupported', 'unauthenticated'].includes(error.failure.error.code)))
      throw error;
  }
  if (!(await mayGetToken())) return undefined;
  const { cluster, node } = grpcIdentity(await link.call(adminService.status, v1StatusRequest(), limit));
  return { cluster, node, connection: link.connection, isFromStatus: true };
}
