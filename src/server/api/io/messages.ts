import type { MessagePort } from 'node:worker_threads';
import type { MuxStats } from '#mux';
import type { ErrorCode, Found, ReadLevel } from '#protocol';
import type { SlowRequest } from '#protocol/commands';
import type { PlainState, RespThreadCounts } from '#redis/thread';
import type { SharedMisses, SharingStart } from '#store';
import type { PeerCertificate } from '../../config/security/tls.ts';
import type { ResolvedOptions } from '../../config/settings/options.ts';
import type { RequestCounts } from '../../observe/metrics-requests.ts';

/*
 * The messages between the main thread and an I/O thread. Each side batches its messages per event loop turn.
 *
 * A connection or gRPC call is relayed if an I/O thread owns its socket but the main thread serves it. Both sides
 * identify it by `id`. A `requestId` matches a read or barrier request with its response.
 */

/** The protocol of a relayed connection. `long` means that its first line exceeds the limit for a request line. */
export type RelayedProtocol = 'peer' | 'grpc' | 'http' | 'resp' | 'long';

/** One end of a connection, or of a call, that an I/O thread has accepted and the main thread serves. */
export interface RelayEnd {
  receive(bytes: Uint8Array): void;
  /** Called when the other side has consumed this many bytes, which frees space in the flow control window. */
  onAcknowledged(bytes: number): void;
  /** Called when the other side has finished sending. */
  receiveEnd(): void;
  /** Called when the other side has closed the connection, or its thread has exited. */
  receiveClose(): void;
}

/** A handler for each message type, which receives the message's remaining fields. */
export type Handlers<Message extends readonly [string, ...unknown[]]> = {
  readonly [Variant in Message as Variant[0]]: Variant extends readonly [string, ...infer Rest]
    ? (...rest: Rest) => void
    : never;
};

/** Passes a message to its handler. */
export function dispatchMessage<Message extends readonly [string, ...unknown[]]>(
  handlers: Handlers<Message>,
  [type, ...rest]: Message,
): void {
  (handlers as Readonly<Record<string, (...rest: unknown[]) => void>>)[type]!(...rest);
}

/** A connection that an I/O thread has accepted. */
export interface RelayedClient {
  readonly protocol: RelayedProtocol;
  readonly address: string | undefined;
  readonly port: number | undefined;
  /** Undefined if TLS is disabled, or if peers do not authenticate with certificates. */
  readonly certificate: PeerCertificate | undefined;
}

/** Starts a gRPC call on the main thread. Each later `data` message holds one gRPC message without its prefix. */
export interface CallStart {
  readonly path: string;
  /** Alternating names and values. */
  readonly headers: readonly string[];
  readonly peer: string;
  /** Identifies the client's connection within its I/O thread. */
  readonly connection: number;
  /** `Infinity` if the call has no deadline. */
  readonly timeoutMs: number;
}

/** The status of a failed call. */
export interface CallStatus {
  readonly code: number;
  readonly details: string;
  readonly trailers: Readonly<Record<string, string | Uint8Array>>;
}

/** The statistics that an I/O thread has collected since its last report. */
export interface ThreadReport {
  readonly requests: RequestCounts;
  readonly slow: readonly SlowRequest[];
  readonly resp: RespThreadCounts;
  /** The result of `SharedReader.takeMisses`. */
  readonly missedKeys: SharedMisses | undefined;
  /** The result of `SharedReader.takeReads`. */
  readonly reads: Uint32Array | undefined;

  /** The listener's counters. Unlike the fields above, these are totals since the thread started. */
  readonly port: MuxStats;
  /** The number of open Redis connections, plus the HTTP and gRPC connections that the thread serves itself. */
  readonly connections: number;
}

/** The messages to a `RelayEnd`. */
type ToRelayEnd =
  | readonly [type: 'data', id: number, bytes: Uint8Array]
  /** Acknowledges that this many bytes were consumed. See `RelayEnd.onAcknowledged`. */
  | readonly [type: 'accepted', id: number, bytes: number]
  | readonly [type: 'end', id: number]
  | readonly [type: 'close', id: number];

/** The messages from an I/O thread to the main thread. */
export type ToMain =
  | ToRelayEnd
  | readonly [type: 'open', id: number, client: RelayedClient]
  | readonly [type: 'call', id: number, call: CallStart]
  /** A write submitted by the I/O thread has failed. The rest of the client's pipeline is relayed next. */
  | readonly [type: 'failed', id: number]
  /** Submits a batch of writes, encoded by `write-codec.ts`. */
  | readonly [type: 'writes', bytes: Uint8Array]
  /** The client of a pending write has left, after waiting for `waitedMs`. */
  | readonly [type: 'left', requestId: number, waitedMs: number]
  /** Requests a renewal of the read lease. See `RaftNode.renewLease`. */
  | readonly [type: 'renew']
  /** Requests a read barrier. `reads` is the number of reads waiting for it. */
  | readonly [type: 'barrier', requestId: number, reads: number]
  | readonly [
      type: 'read',
      requestId: number,
      keys: readonly Uint8Array[],
      level: ReadLevel | undefined,
      timeoutMs: number,
      /** Values that exceed this total size are not sent, because the I/O thread must reserve memory first. */
      maxBytes: number,
    ]
  /** `wasRequested` is false for a periodic report. */
  | readonly [type: 'report', report: ThreadReport, wasRequested: boolean]
  | readonly [type: 'log', level: 'debug' | 'info' | 'warn' | 'error', fields: object, message: string]
  /** The response to `listen`. `fault` is the error message if binding failed. */
  | readonly [type: 'listening', fault: string | undefined];

/** The messages from the main thread to an I/O thread. */
export type ToThread =
  | ToRelayEnd
  /** A gRPC call has ended. `status` is undefined if it succeeded. */
  | readonly [type: 'finished', id: number, status: CallStatus | undefined]
  /** The peer on this connection has authenticated. */
  | readonly [type: 'authenticated', id: number]
  /**
   * The main thread has replied to all commands in the first `receivedBytes` of a RESP connection, and the connection
   * has no special state. The I/O thread may resume serving it.
   */
  | readonly [type: 'plain', id: number, receivedBytes: number, state: PlainState]
  /** The results of `writes`, encoded by `write-codec.ts`. */
  | readonly [type: 'outcomes', bytes: Uint8Array]
  /** The response to `barrier`. If `hasPassed` is false, the reads must run on the main thread. */
  | readonly [type: 'barrierResult', requestId: number, hasPassed: boolean]
  /** A `read` has succeeded. */
  | readonly [type: 'found', requestId: number, found: readonly (Found | undefined)[]]
  /** A `read` has failed. */
  | readonly [type: 'readFailed', requestId: number, code: ErrorCode, message: string]
  /** A `read` was not completed because its values total `bytes`, which exceeds `maxBytes`. */
  | readonly [type: 'readTooLarge', requestId: number, bytes: number]
  | readonly [type: 'listen', host: string, port: number]
  | readonly [type: ControlSignal];

/** The commands from the main thread that concern a whole I/O thread and have no arguments. */
export type ControlSignal = 'reload' | 'report' | 'stop listening' | 'leave' | 'close idle';

/** The types of the messages that concern the whole thread, rather than one request or connection. */
export type Control = 'listen' | ControlSignal;

/** The startup data of an I/O thread. */
export interface ThreadStart {
  readonly settings: ResolvedOptions;
  /** The slot of the thread's counters in `state`. */
  readonly slot: number;
  readonly state: SharedArrayBuffer;
  /** The shared memory behind the `LeaseTable`. */
  readonly lease: SharedArrayBuffer;
  /** The value of `sharedMs()` at which the main thread's monotonic clock read 0. */
  readonly originMs: number;
  /** The shared memory behind `KeyFrequencies`. */
  readonly frequencies: SharedArrayBuffer;
  readonly store: SharingStart;
  readonly storePort: MessagePort;
  readonly maxConnections: number;
  /** Whether to relay all connections, which is necessary if the main thread logs or traces every request. */
  readonly relaysAll: boolean;
}
