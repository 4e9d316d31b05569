/** Parts of a node without sockets, for the simulation in this repository. They can change in any version. */

export type { Member as GossipMember } from '@dcache/serf';
export { nearCall, nearReads } from './api/grpc/near.js';
export { watchCall } from './api/grpc/watch.js';
export { withIdempotency } from './api/http/idempotency.js';
export { type Argument, parseSyntax } from './api/resp/command-syntax.js';
export { type Arguments, type Entries, RespClient, type RespCommand, type RespServer } from './api/resp/definition.js';
export { crc64 } from './api/resp/dump/crc64.js';
export { respServerOf } from './api/resp/resp.js';
export { runCommand } from './api/resp/run.js';
export { commands, definitions } from './api/resp/table.js';
export { toReply } from './engine/wire/reply.js';
export { ReplyReader } from './engine/wire/reply-reader.js';
export { Group, type Links } from './group/group.js';
export { handlePeerFrame } from './group/peer-frames.js';
export { memberTags } from './members/membership.js';
export { voterCount } from './members/voters.js';
export { RequestMetrics } from './observe/metrics-requests.js';
export { SlowLog } from './observe/slow-log.js';
export { featureLevel, type PeerTime } from './peers/handshake.js';
export { renewedBy } from './state/cache-content.js';
export type { Change } from './state/changes.js';
export { writeIdentity } from './state/directory.js';
export { Overlay } from './state/overlay.js';
export { CacheStateMachine, type StampListener } from './state/state-machine.js';
export { isBefore, type Position, parsePosition } from './watch/position.js';
export { WatchService } from './watch/watch-service.js';
