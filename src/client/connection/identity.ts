import { realClock } from '#base';
import { adminService, grpcIdentity, v1IdentifyRequest, v1StatusRequest } from '#protocol';
import { AttemptError, type Link } from './link.ts';

/** Identifies the server behind one connection. After reconnecting, the same address may reach a different server. */
export interface Identity {
  /** Empty if the node belongs to no cluster. */
  readonly cluster: string;
  /** A digest of the node's name. */
  readonly node: string;
  /** The `Link.connection` on which the server identified itself. */
  readonly connection: object | undefined;
  /** Whether identification required the token, as with servers up to 0.6.0 and with some proxies. */
  readonly isFromStatus: boolean;
}

const connectTimeoutMs = 2_000;
const timeoutMs = 4_000;

/**
 * Asks a server for its identity without sending the token. Resolves with undefined if the server does not support
 * this, as with dcache 0.6.0 or earlier and unrelated gRPC servers. Other failures reject with an `AttemptError`.
 */
export async function identify(link: Link): Promise<Identity | undefined> {
  try {
    const { cluster, node } = await link.call(adminService.identify, v1IdentifyRequest(), newLimit());
    return { cluster, node, connection: link.connection, isFromStatus: false };
  } catch (error) {
    if (error instanceof AttemptError && ['unsupported', 'unauthenticated'].includes(error.failure.error.code))
      return undefined;
    throw error;
  }
}

/** Identifies a server through a status request, which reveals the token to it. Rejects with an `AttemptError`. */
export async function identifyWithToken(link: Link): Promise<Identity> {
  const { cluster, node } = grpcIdentity(await link.call(adminService.status, v1StatusRequest(), newLimit()));
  return { cluster, node, connection: link.connection, isFromStatus: true };
}

function newLimit() {
  const nowMs = realClock.monotonicMs();
  return { deadlineMs: nowMs + timeoutMs, connectByMs: nowMs + connectTimeoutMs, signal: undefined };
}
