/** What an I/O thread's Redis connections need from that thread and from the main thread. */

import type { Socket } from 'node:net';
import type { Clock } from '#base';
import type { Command, Limits, Reply, RequestOptions, RespVersion } from '#protocol/commands';
import type { Find, FindView } from '#state';
import type { Inspector } from './cache.ts';
import type { Metrics } from './metrics.ts';
import type { Resources } from './resources.ts';
import type { Guard } from './security.ts';

export interface IoThread {
  readonly cache: {
    readonly inspector: Inspector;
    /**
     * Returns a lookup function at the default consistency level, immediately or after a read barrier. Returns
     * undefined if the read must run on the main thread.
     */
    views(): FindView | Promise<FindView> | undefined;
    /** Reads keys from a consistent state of the store. Returns undefined if the read must run on the main thread. */
    readStore<Result>(view: FindView, read: (find: Find) => Result): { readonly result: Result } | undefined;
    write(command: Command, options?: RequestOptions): Promise<Reply>;
  };
  /**
   * `nowMs` is the current time according to the replicated log. `holdsCommands` is set while the main thread must run
   * all commands, as for MONITOR.
   */
  readonly state: { readonly nowMs: number; readonly holdsCommands: boolean };
  readonly limits: Limits;
  readonly resources: Resources;
  readonly metrics: Metrics;
  readonly guard: Guard;
  readonly clock: Clock;
  /** Opens the main thread's connection for a client. */
  relay(socket: Socket, events: RelayEvents): MainConnection;
}

/** The client state that an I/O thread needs in order to run simple commands for an idle RESP connection. */
export interface PlainState {
  readonly version: RespVersion;
  readonly canWrite: boolean;
  readonly tokenName: string;
}

export interface RelayEvents {
  /** Called when the main thread can accept input again. */
  readonly onDrain: () => void;
  /** Called when the main thread has sent all replies and is closing the connection. */
  readonly onEnd: () => void;
  /** Called when the main thread has sent all replies and the connection is idle. */
  readonly onIdle?: (state: PlainState) => void;
}

/** The main thread's counterpart to an I/O thread's client connection. Its replies go to the client's socket. */
export interface MainConnection {
  readonly id: number;
  /** Whether the caller must wait for `onDrain` before sending more input. */
  readonly isFull: boolean;
  /**
   * Keeps the connection open while this thread has a write in flight. If the client disconnects during that time, the
   * caller must call `close`.
   */
  keepsOpen: boolean;
  send(bytes: Uint8Array): void;
  /** See `RespConnection.failPipeline`. */
  failPipeline(): void;
  /** Signals the end of the client's input. */
  end(): void;
  /** Signals that the client has disconnected. `last` is its remaining input. */
  close(last?: Uint8Array): void;
}
