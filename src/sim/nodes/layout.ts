import type { NodeId } from '#raft';
import { rpcPort } from '../platform/simulated-node.ts';

export const clusterId = '51a1a7ed51a1a7ed';
/** Larger clusters than this have members that do not vote. */
export const voterLimit = 5;

/** The nodes are in three zones. */
export const zoneOf = (id: NodeId): string => 'abc'[id % 3]!;
export const hostOf = (id: NodeId): string => `10.0.${id >> 8}.${id & 255}`;
export const addressOf = (id: NodeId): string => `${hostOf(id)}:${rpcPort}`;
