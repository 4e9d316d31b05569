import { ArgumentError, assert, type Known, show } from '#base';
import {
  type Activity,
  adminService,
  fromGrpcActivity,
  fromGrpcSnapshotChunk,
  fromGrpcStatus,
  type GrpcMethod,
  type NodeStatus,
  type ReadLevel,
  type RestoreResult,
  type SavedMoment,
  type ServerInfo,
  v1LeaveRequest,
  v1SnapshotRestoreRequest,
  v1SnapshotSaveRequest,
  v1StatusRequest,
  v1TransferLeadershipRequest,
} from '#protocol';
import type { CallLimit, CallOptions, TracedOptions } from '../connection/call-limit.ts';
import type { Caller } from '../connection/caller.ts';
import { AttemptError } from '../connection/link.ts';
import { sessionExpired } from '../connection/session.ts';
import { ClientError } from '../errors/errors.ts';
import { finalError, isOutcomeUncertain } from '../errors/final-error.ts';
import { checkAddress } from '../options/address.ts';
import { callOptions, checkBoolean, checkBytes, checkCall, checkText } from '../options/argument.ts';
import type { RunningCalls } from './running-calls.ts';

export interface SaveOptions {
  readonly signal?: AbortSignal | undefined;
  /**
   * With `linearizable`, the snapshot contains every acknowledged write, which requires a quorum. With `local`, it
   * contains what one server has applied; this works without a quorum, but may miss the latest acknowledged writes.
   * Default `linearizable`.
   */
  readonly level?: ReadLevel | undefined;
  /** The server that creates the snapshot, `host:port`. Default: any server. */
  readonly address?: string | undefined;
  /** Called once with the snapshot's size and log position, before any data is returned. */
  readonly onMoment?: (moment: SavedMoment) => void;
}

export interface RestoreOptions extends CallOptions {
  /** Deletes all existing entries first. Without this option, the cluster must be empty. Default false. */
  readonly replace?: boolean | undefined;
  /** Timeout for the whole operation, in milliseconds. Default one hour. */
  readonly timeoutMs?: number | undefined;
}

const saveOptionNames: Known<SaveOptions> = { signal: true, level: true, address: true, onMoment: true };
const restoreOptionNames: Known<RestoreOptions> = { ...callOptions, replace: true };

const defaultRestoreTimeoutMs = 3_600_000;
/** Maximum number of snapshot bytes in one upload message. */
const maxChunkBytes = 256 * 1024;

/** Cluster administration. Like other client methods, these methods reject with a `ClientError`. */
export class Admin {
  readonly #caller: Caller;
  readonly #calls: RunningCalls;

  /** @internal */
  constructor(caller: Caller, calls: RunningCalls) {
    this.#calls = calls;
    this.#caller = caller;
  }

  /** Returns the status of the server at `address`, or of any server. */
  async status(address?: string, options: CallOptions = {}): Promise<NodeStatus & { readonly version: string }> {
    checkCall('admin.status', options);
    if (address !== undefined) checkAddress(address);
    return this.#calls.run('admin.status', options, (call) => this.#status(address, call));
  }

  async #status(
    address: string | undefined,
    options: TracedOptions,
  ): Promise<NodeStatus & { readonly version: string }> {
    return fromGrpcStatus(await this.#ask(address, adminService.status, v1StatusRequest(), options));
  }

  /** Returns the callers and the slowest requests of the server at `address`, or of any server. */
  async activity(address?: string, options: CallOptions = {}): Promise<Activity> {
    checkCall('admin.activity', options);
    if (address !== undefined) checkAddress(address);
    const request = { $typeName: 'dcache.v1.ActivityRequest' } as const;
    return this.#calls.run('admin.activity', options, async (call) =>
      fromGrpcActivity(await this.#ask(address, adminService.activity, request, call)),
    );
  }

  /** Sends a read that needs no leader to the server at `address`, or to any server. */
  async #ask<Request, Response>(
    address: string | undefined,
    method: GrpcMethod<Request, Response>,
    request: Request,
    options: TracedOptions,
  ): Promise<Response> {
    const limit = this.#caller.limit(options, /* needsLeader */ false);
    if (address !== undefined) return this.#callServer(address, method, request, 'read', limit);
    const response = await this.#caller.call(method, request, 'any', 'read', limit);
    assert(response !== sessionExpired, 'a read must not use a session');
    return response;
  }

  /** Changes the memory limit of the cluster, in bytes. A lower limit can evict keys. */
  async setMaxBytes(maxBytes: number, options: CallOptions = {}): Promise<void> {
    checkCall('admin.setMaxBytes', options);
    if (!Number.isSafeInteger(maxBytes) || maxBytes < 0)
      throw new ArgumentError(`maxBytes must be a whole number of bytes, got ${show(maxBytes)}`);
    const request = { $typeName: 'dcache.v1.SetMaxBytesRequest', maxBytes: BigInt(maxBytes) } as const;
    await this.#calls.run('admin.setMaxBytes', options, async (call) => {
      if (!this.#caller.hasReachedServer) await this.#caller.servers(call);
      const limit = this.#caller.limit(call, /* needsLeader */ true);
      return this.#caller.call(adminService.setMaxBytes, request, 'leader', 'once', limit);
    });
  }

  /** Transfers leadership to the voter `to`, or to a voter chosen by the leader. Returns the new leader's name. */
  async transferLeadership(to?: string, options: CallOptions = {}): Promise<string> {
    checkCall('admin.transferLeadership', options);
    if (to !== undefined) checkText('to', to, 'the name of a voter');
    const response = await this.#calls.run('admin.transferLeadership', options, async (call) => {
      const limit = this.#caller.limit(call, /* needsLeader */ true);
      // Verify the connection with a read first. Otherwise, a wrong address would be reported as a transfer with an
      // unknown outcome.
      if (!this.#caller.hasReachedServer) await this.#caller.servers(call);
      return this.#caller.call(
        adminService.transferLeadership,
        v1TransferLeadershipRequest(to),
        'leader',
        'once',
        limit,
      );
    });
    assert(response !== sessionExpired, 'this call must not use a session');
    void this.#caller.refresh();
    return response.leader;
  }

  /**
   * Removes the member `name` from the cluster. A reachable member leaves gracefully. A failed member is removed by the
   * leader and is no longer reported as lost. Rejects with `not-found` if there is no such member.
   */
  async leave(name: string, options: CallOptions = {}): Promise<void> {
    checkCall('admin.leave', options);
    checkText('name', name, 'the name of a member');
    return this.#calls.run('admin.leave', options, (call) => this.#leave(name, call));
  }

  async #leave(name: string, options: TracedOptions): Promise<void> {
    const limit = this.#caller.limit(options, /* needsLeader */ true);
    const isTarget = (server: ServerInfo): boolean => server.id === name;
    // The server that responds may have just joined, and may not know all members yet. If so, ask the leader.
    let servers = await this.#caller.servers(options);
    if (!servers.some(isTarget)) servers = await this.#caller.leaderServers(limit);
    if (servers.length === 0)
      throw new ClientError('unavailable', 'the server has not joined a cluster yet; try another server');
    const member = servers.find(isTarget);
    const request = v1LeaveRequest(name);
    try {
      if (member && member.rpcAddr !== '') {
        await this.#callServer(member.rpcAddr, adminService.leave, request, 'once', limit);
        return;
      }
    } catch (error) {
      // Fall back only if the member is unreachable. A member that received the request leaves even if the connection
      // broke.
      if (!(error instanceof ClientError && error.code === 'unavailable')) throw error;
    }
    await this.#caller.call(adminService.leave, request, 'leader', 'once', limit);
  }

  /** Streams a consistent snapshot of all entries. You must read the stream to the end. */
  async *saveSnapshot(options: SaveOptions = {}): AsyncGenerator<Uint8Array, void, undefined> {
    checkCall('admin.saveSnapshot', options, saveOptionNames);
    const { address } = options;
    if (address !== undefined) checkAddress(address);
    if (options.onMoment !== undefined && typeof options.onMoment !== 'function')
      throw new ArgumentError(`onMoment is ${show(options.onMoment)}; it must be a function`);
    yield* this.#calls.stream('admin.saveSnapshot', options, ({ signal }) => this.#save({ ...options, signal }));
  }

  async *#save(options: SaveOptions): AsyncGenerator<Uint8Array, void, undefined> {
    const { level, address, signal } = options;
    // The stream has no time limit, so check first that the server responds.
    if (address !== undefined) await this.#status(address, { signal });
    const link =
      address === undefined
        ? await this.#caller.reach({ signal })
        : await this.#caller.linkTo(address, this.#caller.limit({ signal }, /* needsLeader */ false));
    let onMoment = options.onMoment;
    try {
      for await (const chunk of link.download(adminService.snapshotSave, v1SnapshotSaveRequest(level), signal)) {
        onMoment?.(fromGrpcSnapshotChunk(chunk));
        onMoment = undefined;
        yield chunk.data;
      }
    } catch (error) {
      throw error instanceof AttemptError ? error.failure.error : error;
    }
  }

  /** Restores a snapshot file to the cluster. The server reads the whole file before it writes any entries. */
  async restoreSnapshot(file: AsyncIterable<Uint8Array>, options: RestoreOptions = {}): Promise<RestoreResult> {
    checkCall('admin.restoreSnapshot', options, restoreOptionNames);
    checkBoolean('replace', options.replace);
    if (typeof (Object(file) as Partial<typeof file>)[Symbol.asyncIterator] !== 'function')
      throw new ArgumentError(
        `file is ${show(file)}; it must be a stream of bytes, such as the result of createReadStream`,
      );
    return this.#calls.run('admin.restoreSnapshot', options, (call) =>
      this.#restore(file, options.replace ?? false, call),
    );
  }

  async #restore(file: AsyncIterable<Uint8Array>, replace: boolean, options: TracedOptions): Promise<RestoreResult> {
    const limit = this.#caller.limit(
      { ...options, timeoutMs: options.timeoutMs ?? defaultRestoreTimeoutMs },
      /* needsLeader */ true,
    );
    // Finding a server uses the client's default timeout instead of the long timeout of the restore.
    const link = await this.#caller.reach({ ...options, timeoutMs: undefined });
    let isFileSent = false;
    const requests = async function* (): ReturnType<typeof toRequests> {
      yield* toRequests(file, replace);
      isFileSent = true;
    };
    try {
      const response = await link.upload(adminService.snapshotRestore, requests(), limit);
      return {
        restored: Number(response.restored),
        expired: Number(response.expired),
        skipped: Number(response.skipped),
        evicted: Number(response.evicted),
        dropped: Number(response.dropped),
      };
    } catch (error) {
      if (!(error instanceof AttemptError)) throw error;
      const { kind, error: cause } = error.failure;
      // The server writes nothing until it has received the whole file.
      if (isFileSent && isOutcomeUncertain(error.failure))
        throw new ClientError('unknown-outcome', `${cause.message}; part of the snapshot may have been restored`, {
          cause,
        });
      // Nothing was restored. Pass the call kind `prepare`, so that `finalError` treats the call as one that changed no
      // data.
      const reportedError = finalError(error.failure, 'prepare', /* mayBeApplied */ false, link.address);
      if (kind !== 'unknown') throw reportedError;
      throw new ClientError(reportedError.code, `${cause.message}; nothing was restored`, {
        cause,
        reason: reportedError.reason,
      });
    }
  }

  /** Makes a single attempt on one server. `callKind` determines how an uncertain outcome is reported. */
  async #callServer<Request, Response>(
    address: string,
    method: GrpcMethod<Request, Response>,
    request: Request,
    callKind: 'read' | 'once',
    limit: CallLimit,
  ): Promise<Response> {
    try {
      const link = await this.#caller.linkTo(address, limit);
      return await link.call(method, request, limit);
    } catch (error) {
      if (!(error instanceof AttemptError)) throw error;
      throw finalError(error.failure, callKind, error.failure.kind === 'unknown', address);
    }
  }
}

/** Splits the file into messages of limited size. The first one contains `replace`, even if the file is empty. */
async function* toRequests(
  file: AsyncIterable<Uint8Array>,
  replace: boolean,
): AsyncGenerator<ReturnType<typeof v1SnapshotRestoreRequest>> {
  yield v1SnapshotRestoreRequest(new Uint8Array(), replace);
  for await (const chunk of file) {
    // A stream with an encoding set yields strings, and decoding may have corrupted the data.
    checkBytes('a chunk of the file', chunk);
    for (let at = 0; at < chunk.length; at += maxChunkBytes)
      yield v1SnapshotRestoreRequest(chunk.subarray(at, at + maxChunkBytes), replace);
  }
}
