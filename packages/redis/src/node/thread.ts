/** What the Redis clients of an I/O thread need of it, and of the main thread. */

import type { Socket } from 'node:net';
import type { Command, Limits, Reply, RespVersion } from '@dcache/protocol/commands';
import type { Find, FindView } from '@dcache/state';
import type { Inspector } from './cache.js';
import type { Metrics } from './metrics.js';
import type { Resources } from './resources.js';
import type { Guard } from './security.js';

export interface IoThread {
  readonly cache: {
    readonly inspector: Inspector;
    /** Finds values at the default level, now or after a barrier. Undefined if the main thread has to read. */
    views(): FindView | Promise<FindView> | undefined;
    /** Reads keys in one state of the store. Returns undefined if the main thread has to do it. */
    readStore<Result>(view: FindView, read: (find: Find) => Result): { readonly result: Result } | undefined;
    write(command: Command): Promise<Reply>;
  };
  /** Log time, and whether the main thread must run all commands. */
  readonly state: { readonly nowMs: number; readonly holdsCommands: boolean };
  readonly limits: Limits;
  readonly resources: Resources;
  readonly metrics: Metrics;
  readonly guard: Guard;
  /** Opens the main thread's connection for a client. */
  relay(socket: Socket, events: RelayEvents): MainConnection;
}

/** The state of an idle RESP connection, if an I/O thread can run simple commands for it. */
export interface PlainState {
  readonly version: RespVersion;
  readonly canWrite: boolean;
}

export interface RelayEvents {
  /** The main thread has room for more again. */
  readonly onRoom: () => void;
  /** The main thread has answered everything, and closes the connection. */
  readonly onEnd: () => void;
  /** The main thread has answered everything, and the connection is idle. */
  readonly onPlain?: (state: PlainState) => void;
}

/** The connection that the main thread has for a client of an I/O thread. It writes its replies to the client's socket. */
export interface MainConnection {
  readonly id: number;
  /** Whether the client has to wait before it sends more. */
  readonly isFull: boolean;
  /** Set while the client has input that must wait for a write of this thread. The caller then calls `close` if necessary. */
  keepsOpen: boolean;
  send(bytes: Uint8Array): void;
  /** See `RespConnection.failPipeline`. */
  failPipeline(): void;
  /** The client sends nothing more. */
  end(): void;
  /** The client has disconnected, after its last bytes. */
  close(last?: Uint8Array): void;
}
