import { type Clock, inTime, type Logger } from '#base';
import type { Answer, Implementation, StreamCall } from '#grpc';
import {
  type adminService,
  consistencyMetadata,
  DcacheError,
  grpcActivity,
  grpcIdentity,
  grpcLeft,
  grpcRestored,
  grpcSaveLevel,
  grpcSnapshotChunk,
  grpcStatus,
  grpcTransferred,
  type ReadLevel,
  type RestoreResult,
  type SavedMoment,
} from '#protocol';
import { version } from '../../version.ts';
import type { Diagnostics } from '../http/internal.ts';
import { toServiceError, unary } from './unary.ts';

/** The administrative operations. Errors are `DcacheError`s. */
export interface AdminHandler {
  readonly diagnostics: Pick<Diagnostics, 'status' | 'identity' | 'isReady' | 'backupState' | 'activity'>;
  /**
   * Transfers leadership to the named voter, or to the best candidate if no name is given. Resolves with the name of
   * the new leader.
   */
  transferLeadership(to: string | undefined): Promise<string>;
  /**
   * If `id` is undefined or this node's name, the node leaves the cluster and stops. Otherwise, the leader removes that
   * dead member. If this resolves to a function, call it after sending the response.
   */
  leave(id: string | undefined): Promise<(() => void) | undefined>;
  /**
   * Starts saving a snapshot. With `local` consistency, this needs no quorum and saves whatever this node has applied.
   */
  saveSnapshot(level: ReadLevel): Promise<SavedSnapshot>;
  restoreSnapshot(): PendingRestore;
  /** Changes the cluster's memory limit. */
  setMaxBytes(maxBytes: number): Promise<void>;
}

/** A snapshot that is being saved. */
export interface SavedSnapshot {
  /** The snapshot's origin, size and position in the log. It is sent with the first chunk only. */
  readonly moment: SavedMoment;
  readonly chunks: Iterable<Uint8Array>;
  /** Frees the snapshot. Must always be called, even after an error. */
  close(): void;
}

/** A snapshot that is being restored. */
export interface PendingRestore {
  /** Throws if the bytes are not part of a snapshot. */
  write(chunk: Uint8Array): void;
  /** Writes the snapshot to the cluster. With `replace`, the existing data is deleted first. */
  finish(replace: boolean): Promise<RestoreResult>;
  /** Frees the received data. Must always be called, even after an error. */
  close(): void;
}

type Admin = typeof adminService;
/** The request message type of a gRPC method. */
type Request<Method> = Method extends { requestSerialize: (message: infer Message) => Buffer } ? Message : never;

/**
 * A call fails if its client sends or reads nothing for this long. The timeout is generous, because progress is rarely
 * visible for a client with a slow disk and large HTTP/2 windows.
 */
const stallTimeoutMs = 300_000;

/** Implements the `dcache.v1.Admin` service. */
export function adminCalls(admin: AdminHandler, clock: Clock, logger: Logger): Implementation {
  const saveCall = (call: StreamCall): void => {
    save(call, admin, clock).then(
      () => call.end(),
      (thrown) => call.emit('error', toServiceError(thrown, logger)),
    );
  };
  const restoreCall = (call: StreamCall, respond: Answer): void => {
    restore(call, admin, clock).then(
      (result) => respond(null, grpcRestored(result)),
      (thrown) => respond(toServiceError(thrown, logger)),
    );
  };
  return {
    status: unary(async () => {
      const backup = await admin.diagnostics.backupState?.();
      return grpcStatus({ ...admin.diagnostics.status(), ...(backup && { backup }) }, version);
    }, logger),
    identify: unary(async () => grpcIdentity(admin.diagnostics.identity()), logger),
    transferLeadership: unary(
      async (request: Request<Admin['transferLeadership']>) =>
        grpcTransferred(await admin.transferLeadership(request.to || undefined)),
      logger,
    ),
    leave: unary(async (request: Request<Admin['leave']>) => {
      const afterResponse = await admin.leave(request.id || undefined);
      if (afterResponse) setImmediate(afterResponse);
      return grpcLeft();
    }, logger),
    snapshotSave: saveCall,
    snapshotRestore: restoreCall,
    activity: unary(async () => grpcActivity(await admin.diagnostics.activity()), logger),
    setMaxBytes: unary(async ({ maxBytes }: Request<Admin['setMaxBytes']>) => {
      await admin.setMaxBytes(Number(maxBytes));
      return { $typeName: 'dcache.v1.SetMaxBytesResponse' };
    }, logger),
  };
}

async function save(call: StreamCall, admin: AdminHandler, clock: Clock): Promise<void> {
  const consistency = call.metadata.get(consistencyMetadata)[0]?.toString();
  const snapshot = await admin.saveSnapshot(grpcSaveLevel(call.request as Request<Admin['snapshotSave']>, consistency));
  try {
    let moment: SavedMoment | undefined = snapshot.moment;
    for (const chunk of snapshot.chunks) {
      if (call.cancelled) return;
      const canWriteMore = call.write(grpcSnapshotChunk(chunk, moment));
      moment = undefined;
      // Yield to other clients between chunks, even without backpressure.
      if (canWriteMore) await new Promise((resolve) => setImmediate(resolve));
      else await waitForDrain(call, clock);
    }
  } finally {
    snapshot.close();
  }
}

/** Resolves when the client has accepted the data that was written. Rejects if it disconnects or stops reading. */
function waitForDrain(call: StreamCall, clock: Clock): Promise<void> {
  return new Promise((resolve, reject) => {
    const done = (settle: () => void): void => {
      cancelTimer();
      call.off('drain', onDrain);
      call.off('cancelled', onCancelled);
      settle();
    };
    const onDrain = (): void => done(resolve);
    const onCancelled = (): void => done(() => reject(disconnectedError()));
    let cancelTimer = (): void => {};
    const startStallTimer = (): void => {
      const previousProgress = call.progress;
      cancelTimer = clock.after(stallTimeoutMs, () => {
        if (call.progress !== previousProgress) return startStallTimer();
        done(() =>
          reject(
            new DcacheError('busy', `the client read nothing for ${stallTimeoutMs} ms; the snapshot was not saved`),
          ),
        );
      });
    };
    startStallTimer();
    call.on('drain', onDrain);
    call.on('cancelled', onCancelled);
  });
}

async function restore(call: StreamCall, admin: AdminHandler, clock: Clock): Promise<RestoreResult> {
  const pendingRestore = admin.restoreSnapshot();
  try {
    let replace: boolean | undefined;
    const messages = call[Symbol.asyncIterator]() as AsyncIterator<Request<Admin['snapshotRestore']>>;
    for (;;) {
      const next = await inTime(clock, stallTimeoutMs, messages.next(), stalledError);
      if (next.done) break;
      // Only the first message's flag counts.
      replace ??= next.value.replace;
      pendingRestore.write(next.value.data);
    }
    if (call.cancelled) throw disconnectedError();
    return await pendingRestore.finish(replace ?? false);
  } finally {
    pendingRestore.close();
  }
}

function stalledError(): DcacheError {
  return new DcacheError('busy', `the client sent nothing for ${stallTimeoutMs} ms; nothing was restored`);
}

function disconnectedError(): DcacheError {
  return new DcacheError('stopping', 'the client disconnected');
}
