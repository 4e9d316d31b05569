/** Exports the socket-free node components for this repository's simulator. They can change in any version. */

// Preload the Redis thread module here, and the tracing library at the end of this file. Nodes import them on demand,
// and virtual time would advance during the load.
import '#redis/thread';
import { Tracing } from './observe/tracing.ts';

export { Archive, BackupError, type Content, type ObjectStorage, rebuild } from '#backup';
export { crc64, ReplyReader, ServerError, type ServerReply } from '#protocol/commands';
export {
  type Argument,
  type Arguments,
  commands,
  definitions,
  type Entries,
  parseSyntax,
  type RespApi,
  RespClient,
  type RespCommand,
  type RespServer,
  runCommand,
  withStoredKeys,
} from '#redis';
export type { Member as GossipMember } from '#serf';
export type { Change } from '#state';
export { CacheStateMachine, Overlay, renewalRevisionStep, type StampListener, writeIdentity } from '#state';
export { nearCall, nearReads } from './api/grpc/near.ts';
export { watchCall } from './api/grpc/watch.ts';
export { withIdempotency } from './api/http/idempotency.ts';
export type { ServerContext } from './context/server-context.ts';
export { toReply } from './engine/wire/reply.ts';
export type { Group } from './group/group.ts';
export type { Links } from './group/group-options.ts';
export { handlePeerFrame } from './group/peer-frames.ts';
export { LeaseView } from './lease/lease-view.ts';
export { createNodeContext } from './lifecycle/lifecycle.ts';
export { LocalLog } from './log/local-log.ts';
export { Volume } from './log/volume.ts';
export type { Gossip } from './members/gossip.ts';
export { SupersededError } from './members/seniority.ts';
export { epochOf } from './members/takeover.ts';
export { targetVoterCount } from './members/voters.ts';
export type { ClusterNode } from './node/cluster-node.ts';
export type { Platform } from './node/platform.ts';
export { Supervisor } from './node/supervisor.ts';
export { sumOfPorts } from './observe/port-stats.ts';
export { featureLevel, type PeerTime } from './peers/handshake.ts';
export type { ServerOptions } from './settings/options.ts';
export { isBefore, type Position, parsePosition } from './watch/position.ts';

await new Tracing().load();
