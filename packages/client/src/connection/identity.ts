import { adminService, grpcIdentity, v1IdentifyRequest, v1StatusRequest } from '@dcache/protocol';
import { AttemptError, type Link } from './link.js';

/** Who answers on a connection. After a reconnection, the address may belong to someone else. */
export interface Identity {
  /** Empty if the node belongs to no cluster. */
  readonly cluster: string;
  readonly node: string;
  readonly connection: object | undefined;
}

const connectMs = 2_000;
const timeoutMs = 4_000;

/** Asks a server who it is, without the token. Rejects with an `AttemptError`. */
export async function identify(link: Link): Promise<Identity> {
  const nowMs = performance.now();
  const limit = { deadlineMs: nowMs + timeoutMs, connectByMs: nowMs + connectMs, signal: undefined };
  const { cluster, node } = await link.call(adminService.identify, v1IdentifyRequest(), limit).catch(async (error) => {
    // Servers up to 0.6.0 tell their cluster only in their status, which needs the token.
    if (!(error instanceof AttemptError && ['unsupported', 'unauthenticated'].includes(error.failure.error.code)))
      throw error;
    return grpcIdentity(await link.call(adminService.status, v1StatusRequest(), limit));
  });
  return { cluster, node, connection: link.connection };
}
