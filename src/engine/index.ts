/**
 * Stores a node's data in an external Valkey or Redis, which is called the engine. The server assembles these components
 * into a node in `node/engine/engine-server.ts`, and loads them only if `--engine` is set.
 *
 * Reading order: `engine-link.ts` and `wire` (the connections), `engine-resp.ts` (Redis commands), `engine-cache.ts`
 * (the other protocols), `engine-relay.ts` (messages between nodes).
 */
export { EngineBackup } from './engine-backup.ts';
export { EngineCache } from './engine-cache.ts';
export { EngineLink } from './engine-link.ts';
export { EnginePages } from './engine-pages.ts';
export { EngineRelay } from './engine-relay.ts';
export { EngineResp } from './engine-resp.ts';
export { EngineStats } from './engine-stats.ts';
export { bulkLane, describeKey, hasUserKeys, listUsedDatabases } from './keyspace.ts';
export { EngineError, toReply } from './wire/reply.ts';
