/**
 * The Redis protocol and its commands, for a node that implements the interfaces in `node/`. `RespApi` serves the
 * sockets that the node accepts.
 *
 * Each directory imports only from earlier ones: `node` (interfaces), `syntax` (arguments), `shared` (state shared by
 * all connections), `command` (command kinds), `execution` (running commands), `types`, `rdb`, `scripts` and `admin`
 * (command definitions), `connection` (sockets and replies), and `rest` (commands and replies as JSON).
 *
 * Read next: `command/command.ts`, `types/hashes.ts`, `connection/connection.ts` and `execution/step-queue.ts`.
 */

export { slotCount, slotOf } from '#protocol/commands';
export { percentiles } from './admin/latency.ts';
export {
  type Arguments,
  type EngineUser,
  type Entries,
  type QueuedCommand,
  RespClient,
  type RespCommand,
  type RespEngine,
  type RespServer,
  type SessionCommand,
} from './command/command.ts';
export { RespConnection } from './connection/connection.ts';
export { mayBlock } from './connection/engine-replies.ts';
export { createRespServer, RespApi, type RespApiOptions } from './connection/resp-api.ts';
export { commands, definitions } from './connection/table.ts';
export { runCommand } from './execution/run-step.ts';
export type { RespBackup } from './node/backup.ts';
export type { LibrariesListener, RespCache, RespData, StoreReadOptions, Transact } from './node/cache.ts';
export type { RespDisk } from './node/disk.ts';
export type { RespStream, StreamListener } from './node/message-stream.ts';
export type { RelayLinks, RespRelay } from './node/relay.ts';
export type { SendResults, TaskLink } from './node/task-link.ts';
export { dumpCollection, dumpLibraries, dumpString } from './rdb/payload.ts';
export { loadDumpedStream } from './rdb/streams.ts';
export { encodeCommand, RestBatch, type Words } from './rest/batch.ts';
export { EventFormat, type Format, JsonFormat, RespFormat, TransactionFormat } from './rest/formats.ts';
export { readCommands } from './rest/json-commands.ts';
export { ReplyScanner } from './rest/reply-scanner.ts';
export { setDebugMode } from './scripts/debug/mode.ts';
export { isForScripts } from './scripts/evaluate.ts';
export { Accounting } from './shared/accounting.ts';
export { type FunctionFlag, FunctionLibraries } from './shared/function-libraries.ts';
export type { RespRole } from './shared/roles.ts';
export type { SubscriptionKind } from './shared/subscriptions.ts';
export { keywordOf, textOf } from './syntax/arguments.ts';
export { type Argument, parseSyntax } from './syntax/command-syntax.ts';
export { keysIn, withKeys, withStoredKeys } from './syntax/key-places.ts';
export { checkSize } from './syntax/sizes.ts';
export { bitfieldEndOffset } from './types/bitfield.ts';
export { Stream } from './types/stream-data.ts';
