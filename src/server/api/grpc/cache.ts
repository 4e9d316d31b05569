import type { CallMetadata } from '#grpc';
import {
  addressesMetadata,
  type CommandHandler,
  type cacheService,
  type cacheServiceV1,
  checkReply,
  consistencyMetadata,
  grpcDeleteCommand,
  grpcEmpty,
  grpcGetResponse,
  grpcServers,
  grpcSetCommand,
  type Limits,
  type Reply,
  requestKey,
  v1CloseSessionCommand,
  v1CloseSessionResponse,
  v1DeleteCommand,
  v1DeleteManyCommand,
  v1DeleteManyResponse,
  v1DeleteResponse,
  v1GetManyResponse,
  v1GetResponse,
  v1IncrementCommand,
  v1IncrementResponse,
  v1Keys,
  v1OpenSessionCommand,
  v1OpenSessionResponse,
  v1ReadLevel,
  v1ScanLimit,
  v1ScanResponse,
  v1SetCommand,
  v1SetManyCommand,
  v1SetManyResponse,
  v1SetResponse,
  v1TouchCommand,
  v1TouchResponse,
} from '#protocol';
import type { KeyScan } from '../key-pages.ts';
import type { UnaryCalls } from './unary.ts';
import { submitTo, WriteCall } from './write-call.ts';

/**
 * Implements the `pb.Cache` service: the original API's methods, plus `Delete`. `hidesAddresses` decides whether
 * `GetServers` omits the nodes' addresses. Its argument says whether the client can work without them.
 */
export function originalCacheCalls(
  handler: CommandHandler,
  limits: Limits,
  hidesAddresses?: (isSupported: boolean) => boolean,
): UnaryCalls<typeof cacheService> {
  const submit = submitTo(handler);
  return {
    set: new WriteCall(submit, (request) => grpcSetCommand(request, limits), emptyResponse),
    get: (request, { metadata, deadlineMs, admit }) => {
      // This request has no consistency field, so pass 0 (unspecified). Only the metadata can set the level.
      const level = v1ReadLevel(0, metadataText(metadata, consistencyMetadata));
      return handler.read(requestKey(request, limits), { level, deadlineMs, admit }).then(grpcGetResponse);
    },
    getServers: async (_request, { metadata }) => {
      const isHidden = hidesAddresses?.(metadataText(metadata, addressesMetadata) === 'optional');
      return grpcServers(handler.servers().map((server) => (isHidden ? { ...server, rpcAddr: '' } : server)));
    },
    delete: new WriteCall(submit, (request) => grpcDeleteCommand(request, limits), emptyResponse),
  };
}

/** Implements the `dcache.v1.Cache` service. `nowMs` returns the log time, from which remaining TTLs are calculated. */
export function cacheCalls(
  handler: CommandHandler,
  limits: Limits,
  nowMs: () => number,
  pages: KeyScan,
): UnaryCalls<Omit<typeof cacheServiceV1, 'watch' | 'near' | 'getNear' | 'batch'>> {
  const submit = submitTo(handler);
  return {
    get: async (request, { metadata, deadlineMs, admit }) => {
      const [key] = v1Keys([request.key], limits) as [Uint8Array];
      const level = v1ReadLevel(request.consistency, metadataText(metadata, consistencyMetadata));
      return v1GetResponse(await handler.read(key, { level, deadlineMs, admit }), nowMs());
    },
    getMany: async (request, { metadata, deadlineMs, admit }) => {
      const level = v1ReadLevel(request.consistency, metadataText(metadata, consistencyMetadata));
      // Clients use a linearizable read of no keys to find out whether this node can serve them.
      const keys = request.keys.length === 0 && level === 'linearizable' ? [] : v1Keys(request.keys, limits);
      return v1GetManyResponse(await handler.readMany(keys, { level, deadlineMs, admit }), nowMs());
    },
    set: new WriteCall(submit, (request) => v1SetCommand(request, limits), v1SetResponse),
    setMany: async (request, call) =>
      v1SetManyResponse(await handler.write(v1SetManyCommand(request, limits), call), request.sets.length),
    delete: new WriteCall(submit, (request) => v1DeleteCommand(request, limits), v1DeleteResponse),
    openSession: async (request, call) => {
      const command = v1OpenSessionCommand(request);
      return v1OpenSessionResponse(await handler.write(command, call), command.ttlMs, call.grant?.scope?.sessions);
    },
    closeSession: async (request, call) => {
      // It is not an error if the session is already closed.
      await handler.write(v1CloseSessionCommand(request.session), call);
      return v1CloseSessionResponse();
    },
    increment: new WriteCall(submit, (request) => v1IncrementCommand(request, limits), v1IncrementResponse),
    touch: new WriteCall(submit, (request) => v1TouchCommand(request, limits), v1TouchResponse),
    scan: async ({ prefix, cursor, limit, consistency }, { metadata, deadlineMs }) => {
      const level = v1ReadLevel(consistency, metadataText(metadata, consistencyMetadata));
      const page = await pages.page(prefix, cursor, v1ScanLimit(limit), { level, deadlineMs });
      return v1ScanResponse(page.keys, page.cursor, nowMs());
    },
    deleteMany: new WriteCall(submit, (request) => v1DeleteManyCommand(request, limits), v1DeleteManyResponse),
  };
}

function emptyResponse(reply: Reply): ReturnType<typeof grpcEmpty> {
  checkReply(reply);
  return grpcEmpty();
}

function metadataText(metadata: CallMetadata, name: string): string | undefined {
  const value = metadata.get(name)[0];
  return value === undefined ? undefined : String(value);
}
