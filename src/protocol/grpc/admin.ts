/** Converts between the messages of the `dcache.v1.Admin` service and plain objects. */

import { create } from '@bufbuild/protobuf';
import { ReadLevel, type ServerInfo } from '../command-handler.ts';
import {
  type ActivityResponse,
  ActivityResponseSchema,
  Admin,
  type LeaveResponse,
  LeaveResponseSchema,
  type SnapshotChunk,
  SnapshotChunkSchema,
  type SnapshotRestoreResponse,
  SnapshotRestoreResponseSchema,
  type SnapshotSaveRequest,
  type StatusResponse,
  StatusResponseSchema,
  type TransferLeadershipResponse,
  TransferLeadershipResponseSchema,
} from '../gen/dcache/v1/admin_pb.ts';
import type { Activity } from '../usage.ts';
import { v1ReadLevel } from './cache.ts';
import { type GrpcMethods, grpcMethods } from './method.ts';

/** The methods of the service `dcache.v1.Admin`. */
export const adminService: GrpcMethods<typeof Admin> = grpcMethods(Admin);

/** A node's status, as reported by that node. */
export interface NodeStatus {
  /** The node's name. */
  readonly id: string;
  readonly raftId: number;
  readonly rpcAddr: string;
  /** The cluster's ID, or undefined before the node joins one. */
  readonly cluster: string | undefined;
  /** The node's Raft role: `leader`, `follower`, `candidate`, `pre-candidate` or `starting`. */
  readonly role: string;
  readonly term: number;
  /** The name of the leader. Undefined if it is unknown. */
  readonly leader: string | undefined;
  /** Whether the node is a member and has applied all entries that it knows to be committed. */
  readonly isReady: boolean;
  /** Whether the disk is too full to extend the log. Such a node leads only if no other node can. */
  readonly isDiskFull: boolean;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The revision of the last applied write. */
  readonly revision: number;
  /** Log time of the last applied entry, as Unix time in milliseconds. */
  readonly stampMs: number;
  /** The number of entries in the cache, as opposed to the log. */
  readonly entries: number;
  /** Logical size of all entries in bytes. */
  readonly liveBytes: number;
  /** The limit for `liveBytes`. Missing before version 0.7.0. */
  readonly maxBytes?: number;
  /** Backup status, reported only over gRPC and if continuous backup is enabled. `lagMs` is undefined if unknown. */
  readonly backup?: { readonly lagMs: number | undefined; readonly error: string | undefined };
  /** Absent before version 0.9.0, with an external engine, or if the node does not know of any members. */
  readonly faultTolerance?: {
    /** How many more voters can fail simultaneously while the cluster remains writable. */
    readonly toleratedFailures: number;
    /** Names of nodes that failed and were removed without being replaced. */
    readonly lostNodes: readonly string[];
    /** Member problems that need an operator's attention, such as a stalled disk. Absent if there are none. */
    readonly warnings?: readonly string[];
    /** Why the cluster cannot accept writes even though it has a leader. Absent while writes are accepted. */
    readonly outage?: string;
    /** True if full disks cause the outage, and otherwise absent. */
    readonly isOutOfSpace?: boolean;
  };
  /** A recent loss of writes, and problems with this node's certificates and tokens. Absent if there are none. */
  readonly warnings?: readonly string[];
  /** Nodes with the same applied index have the same hash. */
  readonly stateHash: string;
  readonly servers: readonly ServerInfo[];
}

/** Entry counts from a restore. */
export interface RestoreResult {
  /** Entries that were written and are in the cluster. */
  readonly restored: number;
  /** Entries that have expired since the snapshot was saved. */
  readonly expired: number;
  /** Entries skipped because a client had already written the key, or because they did not fit and may be evicted. */
  readonly skipped: number;
  /** Entries that were written and then evicted, because the cache is smaller than the snapshot. */
  readonly evicted: number;
  /** How many of the skipped entries did not fit. If this or `evicted` is above 0, the restore is incomplete. */
  readonly dropped: number;
}

/** The size and log position of a saved snapshot. */
export interface SavedMoment {
  readonly entries: number;
  /** Logical size of all entries in bytes. */
  readonly liveBytes: number;
  /** The name of the node that created the snapshot. */
  readonly id: string;
  /** The cluster's ID, or undefined if the node is not in one. */
  readonly cluster: string | undefined;
  /** Index of the last applied entry. Within a cluster, a snapshot with a higher index includes all earlier writes. */
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** Log time of the last applied entry, as Unix time in milliseconds. */
  readonly stampMs: number;
}

/** Builds the response to `Status`. Unknown values become empty strings or 0, and an unknown backup lag becomes -1. */
export function grpcStatus(status: NodeStatus, version: string): StatusResponse {
  const { servers, isReady, cluster, leader, raftId, term, commitIndex, appliedIndex } = status;
  return create(StatusResponseSchema, {
    id: status.id,
    rpcAddr: status.rpcAddr,
    role: status.role,
    stateHash: status.stateHash,
    raftId: BigInt(raftId),
    cluster: cluster ?? '',
    term: BigInt(term),
    leader: leader ?? '',
    ready: isReady,
    diskFull: status.isDiskFull,
    warnings: [...(status.warnings ?? [])],
    commitIndex: BigInt(commitIndex),
    appliedIndex: BigInt(appliedIndex),
    revision: BigInt(status.revision),
    stampMs: BigInt(status.stampMs),
    entries: BigInt(status.entries),
    liveBytes: BigInt(status.liveBytes),
    maxBytes: BigInt(Number.isSafeInteger(status.maxBytes) ? status.maxBytes! : 0),
    ...(status.backup && {
      backup: { lagMs: BigInt(Math.ceil(status.backup.lagMs ?? -1)), error: status.backup.error ?? '' },
    }),
    ...(status.faultTolerance && {
      faultTolerance: {
        ...status.faultTolerance,
        lostNodes: [...status.faultTolerance.lostNodes],
        warnings: [...(status.faultTolerance.warnings ?? [])],
      },
    }),
    version,
    members: servers.map((server) => ({
      id: server.id,
      rpcAddr: server.rpcAddr,
      leader: server.isLeader,
      voteStatus: server.voteStatus,
      raftId: BigInt(server.raftId ?? 0),
    })),
  });
}

/** Decodes a status response on the client. The inverse of `grpcStatus`. */
export function fromGrpcStatus(message: StatusResponse): NodeStatus & { readonly version: string } {
  return {
    id: message.id,
    raftId: Number(message.raftId),
    rpcAddr: message.rpcAddr,
    cluster: message.cluster || undefined,
    role: message.role,
    term: Number(message.term),
    leader: message.leader || undefined,
    isReady: message.ready,
    isDiskFull: message.diskFull,
    ...(message.maxBytes > 0 && { maxBytes: Number(message.maxBytes) }),
    ...(message.backup && {
      backup: {
        lagMs: message.backup.lagMs < 0 ? undefined : Number(message.backup.lagMs),
        error: message.backup.error || undefined,
      },
    }),
    ...(message.faultTolerance && {
      faultTolerance: {
        toleratedFailures: message.faultTolerance.toleratedFailures,
        lostNodes: message.faultTolerance.lostNodes,
        ...(message.faultTolerance.warnings.length > 0 && { warnings: message.faultTolerance.warnings }),
        ...(message.faultTolerance.outage && { outage: message.faultTolerance.outage }),
        ...(message.faultTolerance.isOutOfSpace && { isOutOfSpace: true }),
      },
    }),
    ...(message.warnings.length > 0 && { warnings: message.warnings }),
    commitIndex: Number(message.commitIndex),
    appliedIndex: Number(message.appliedIndex),
    revision: Number(message.revision),
    stampMs: Number(message.stampMs),
    entries: Number(message.entries),
    liveBytes: Number(message.liveBytes),
    stateHash: message.stateHash,
    version: message.version,
    servers: message.members.map((member) => ({
      id: member.id,
      rpcAddr: member.rpcAddr,
      isLeader: member.leader,
      voteStatus: member.voteStatus as ServerInfo['voteStatus'],
      // Older servers do not send the Raft ID.
      ...(member.raftId === 0n ? {} : { raftId: Number(member.raftId) }),
    })),
  };
}

/** Builds the response to `TransferLeadership`, which names the new leader. */
export function grpcTransferred(leader: string): TransferLeadershipResponse {
  return create(TransferLeadershipResponseSchema, { leader });
}

/** Builds the response to `Leave`. */
export function grpcLeft(): LeaveResponse {
  return create(LeaveResponseSchema);
}

/** Returns the snapshot's consistency level from the request or else its metadata. Defaults to linearizable. */
export function grpcSaveLevel(request: SnapshotSaveRequest, metadata: string | undefined): ReadLevel {
  return v1ReadLevel(request.consistency, metadata) ?? ReadLevel.linearizable;
}

/**
 * Builds one chunk of a snapshot download. Pass `snapshot` for the first, which also carries the size and log position.
 */
export function grpcSnapshotChunk(data: Uint8Array, snapshot?: SavedMoment): SnapshotChunk {
  if (!snapshot) return create(SnapshotChunkSchema, { data });
  const { id, cluster = '', entries, liveBytes, appliedIndex, appliedTerm, stampMs } = snapshot;
  return create(SnapshotChunkSchema, {
    data,
    id,
    cluster,
    entries: BigInt(entries),
    liveBytes: BigInt(liveBytes),
    stampMs: BigInt(stampMs),
    appliedIndex: BigInt(appliedIndex),
    appliedTerm: BigInt(appliedTerm),
  });
}

/** Decodes the first chunk for the client. The inverse of `grpcSnapshotChunk`. */
export function fromGrpcSnapshotChunk(message: SnapshotChunk): SavedMoment {
  return {
    entries: Number(message.entries),
    liveBytes: Number(message.liveBytes),
    id: message.id,
    cluster: message.cluster || undefined,
    appliedIndex: Number(message.appliedIndex),
    appliedTerm: Number(message.appliedTerm),
    stampMs: Number(message.stampMs),
  };
}

/** Builds the response to `SnapshotRestore`. */
export function grpcRestored(result: RestoreResult): SnapshotRestoreResponse {
  return create(SnapshotRestoreResponseSchema, {
    restored: BigInt(result.restored),
    expired: BigInt(result.expired),
    skipped: BigInt(result.skipped),
    evicted: BigInt(result.evicted),
    dropped: BigInt(result.dropped),
  });
}

export function grpcActivity({ tokens, callers, slowest }: Activity): ActivityResponse {
  const requests = slowest.map(({ error, ...request }) => ({ ...request, ...(error && { error }) }));
  return create(ActivityResponseSchema, {
    tokens: tokens.map((token) => ({ ...token, databases: [...token.databases] })),
    callers: [...callers],
    slowest: requests,
  });
}

export function fromGrpcActivity({ tokens, callers, slowest }: ActivityResponse): Activity {
  const fieldsOf = <Row extends { readonly $typeName: string }>({ $typeName, ...fields }: Row) => fields;
  return {
    tokens: tokens.map(fieldsOf),
    callers: callers.map(fieldsOf),
    slowest: slowest.map((row) => ({ ...fieldsOf(row), error: row.error || undefined })),
  };
}
