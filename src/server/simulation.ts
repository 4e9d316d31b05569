/** Exports the socket-free node components for this repository's simulator. They can change in any version. */

// Preload the Redis thread module here, and the tracing library at the end of this file. Nodes import them on demand,
// and virtual time would advance during the load.
import '#redis/thread';
import { Tracing } from './observe/tracing.ts';

export { Archive, BackupError, type Content, type ObjectStorage, rebuild } from '#backup';
export { toReply } from '#engine';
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
export type { ServerContext } from './api/context/server-context.ts';
export { nearCall, nearReads } from './api/grpc/near.ts';
export { watchCall } from './api/grpc/watch.ts';
export { withIdempotency } from './api/http/idempotency.ts';
export { SupersededError } from './cluster/bootstrap/seniority.ts';
export type { Gossip } from './cluster/gossip/gossip.ts';
export { targetVoterCount } from './cluster/membership/voters.ts';
export { featureLevel, type PeerTime } from './cluster/peers/handshake.ts';
export { epochOf } from './cluster/recovery/takeover.ts';
export type { ServerOptions } from './config/settings/options.ts';
export { LocalLog } from './log/local-log.ts';
export { Volume } from './log/volume.ts';
export type { ClusterNode } from './node/cluster-node.ts';
export { createNodeContext } from './node/lifecycle/lifecycle.ts';
export type { Platform } from './node/platform.ts';
export { Supervisor } from './node/supervisor.ts';
export { sumOfPorts } from './observe/port-stats.ts';
export { LeaseView } from './replica/lease/lease-view.ts';
export { handlePeerFrame } from './replica/peer-frames.ts';
export type { Replica } from './replica/replica.ts';
export type { Links } from './replica/replica-options.ts';
export { isBefore, type Position, parsePosition } from './replica/watch/position.ts';

await new Tracing().load();
