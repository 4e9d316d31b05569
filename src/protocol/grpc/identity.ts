import { createHash } from 'node:crypto';
import { create } from '@bufbuild/protobuf';
import {
  type IdentifyRequest,
  IdentifyRequestSchema,
  type IdentifyResponse,
  IdentifyResponseSchema,
} from '../gen/dcache/v1/admin_pb.ts';
import type { NodeStatus } from './admin.ts';

export function v1IdentifyRequest(): IdentifyRequest {
  return create(IdentifyRequestSchema);
}

/**
 * Builds the reply to `Identify`. Anyone may call it, so it must not reveal the cluster ID, which seeds key hashing.
 */
export function grpcIdentity({ id, cluster }: Pick<NodeStatus, 'id' | 'cluster'>): IdentifyResponse {
  return create(IdentifyResponseSchema, { cluster: cluster ? identityDigest(cluster) : '', node: identityDigest(id) });
}

/** Hashes a cluster ID or node name to 128 bits, so that clients can compare it without learning it. */
export function identityDigest(name: string): string {
  return createHash('sha256').update(`identity ${name}`).digest('hex').slice(0, 32);
}
