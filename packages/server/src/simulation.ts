/** Parts of a node without sockets, for the simulation in this repository. They can change in any version. */

// A node imports this on demand, and virtual time would run on while the file is read.
import '@dcache/redis/thread';

export { Archive, BackupError, type Content, type ObjectStorage, rebuild } from '@dcache/backup';
export { crc64, ReplyReader } from '@dcache/protocol/commands';
export {
  type Argument,
  type Arguments,
  commands,
  definitions,
  type Entries,
  parseSyntax,
  RespClient,
  type RespCommand,
  RespConnection,
  type RespServer,
  respServerOf,
  runCommand,
} from '@dcache/redis';
export type { Member as GossipMember } from '@dcache/serf';
export type { Change } from '@dcache/state';
export { CacheStateMachine, Overlay, renewedBy, type StampListener, writeIdentity } from '@dcache/state';
export { ClientResources } from './api/client-resources.js';
export { nearCall, nearReads } from './api/grpc/near.js';
export { watchCall } from './api/grpc/watch.js';
export { withIdempotency } from './api/http/idempotency.js';
export type { Restart } from './backup/failover-state.js';
export { toReply } from './engine/wire/reply.js';
export { Group } from './group/group.js';
export type { Links } from './group/group-options.js';
export { handlePeerFrame } from './group/peer-frames.js';
export { LeaseView } from './lease/lease-view.js';
export { nodeContextOf } from './lifecycle/lifecycle.js';
export type { LocalLog } from './log/local-log.js';
export { Volume } from './log/volume.js';
export { announcementOf, encodeTags } from './members/announcement.js';
export { ClusterWatch } from './members/cluster-watch.js';
export { datedClusterId } from './members/seniority.js';
export { voterCount } from './members/voters.js';
export { ClusterNode } from './node/cluster-node.js';
export { readinessOf } from './observe/group-report.js';
export { RequestMetrics } from './observe/metrics-requests.js';
export { SlowLog } from './observe/slow-log.js';
export { featureLevel, type PeerTime } from './peers/handshake.js';
export { InputGuard } from './security/input-guard.js';
export { isBefore, type Position, parsePosition } from './watch/position.js';
export { WatchService } from './watch/watch-service.js';
