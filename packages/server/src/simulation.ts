/** Exports the socket-free node components for this repository's simulator. They can change in any version. */

// Preload the Redis thread module here, and the tracing library at the end of this file. Nodes import them on demand,
// and virtual time would advance during the load.
import '@dcache/redis/thread';
import { Tracing } from './observe/tracing.js';

export { Archive, BackupError, type Content, type ObjectStorage, rebuild } from '@dcache/backup';
export { crc64, ReplyReader, ServerError, type ServerReply } from '@dcache/protocol/commands';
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
} from '@dcache/redis';
export type { Member as GossipMember } from '@dcache/serf';
export type { Change } from '@dcache/state';
export { CacheStateMachine, Overlay, renewalRevisionStep, type StampListener, writeIdentity } from '@dcache/state';
export { nearCall, nearReads } from './api/grpc/near.js';
export { watchCall } from './api/grpc/watch.js';
export { withIdempotency } from './api/http/idempotency.js';
export type { ServerContext } from './context/server-context.js';
export { toReply } from './engine/wire/reply.js';
export type { Group } from './group/group.js';
export type { Links } from './group/group-options.js';
export { handlePeerFrame } from './group/peer-frames.js';
export { LeaseView } from './lease/lease-view.js';
export { createNodeContext } from './lifecycle/lifecycle.js';
export { LocalLog } from './log/local-log.js';
export { Volume } from './log/volume.js';
export type { Gossip } from './members/gossip.js';
export { SupersededError } from './members/seniority.js';
export { epochOf } from './members/takeover.js';
export { targetVoterCount } from './members/voters.js';
export type { ClusterNode } from './node/cluster-node.js';
export type { Platform } from './node/platform.js';
export { Supervisor } from './node/supervisor.js';
export { sumOfPorts } from './observe/port-stats.js';
export { featureLevel, type PeerTime } from './peers/handshake.js';
export type { ServerOptions } from './settings/options.js';
export { isBefore, type Position, parsePosition } from './watch/position.js';

await new Tracing().load();
