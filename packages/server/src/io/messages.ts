import type { MessagePort } from 'node:worker_threads';
import type { MuxStats } from '@dcache/mux';
import type { ErrorCode, Found, ReadLevel } from '@dcache/protocol';
import type { PlainState, RespThreadCounts } from '@dcache/redis/thread';
import type { SharedMisses, SharingStart } from '@dcache/store';
import type { RequestCounts } from '../observe/metrics-requests.js';
import type { SlowRequest } from '../observe/slow-log.js';
import type { PeerCertificate } from '../security/tls.js';
import type { ResolvedOptions } from '../settings/options.js';

/*
 * The messages between the main thread and an I/O thread. Each side batches its messages per event loop turn. Both
 * sides identify a relayed connection by its number.
 */

/**
 * The protocol by which the main thread serves the connection. `long` is for a first line that is too long for a
 * request.
 */
export type RelayedProtocol = 'peer' | 'grpc' | 'http' | 'resp' | 'long';

/** One end of a connection, or of a call, that an I/O thread has accepted and the main thread serves. */
export interface RelayEnd {
  receive(bytes: Uint8Array): void;
  /** The other side, or the client, has accepted bytes. */
  accepted(bytes: number): void;
  /** Nothing more will be received. */
  receiveEnd(): void;
  /** The other side has closed, or its thread has exited. */
  receiveClose(): void;
}

/** A handler for each message type, which receives the message's remaining fields. */
export type Handlers<Message extends readonly [string, ...unknown[]]> = {
  readonly [Variant in Message as Variant[0]]: Variant extends readonly [string, ...infer Rest]
    ? (...rest: Rest) => void
    : never;
};

/** Passes a message to its handler. */
export function handle<Message extends readonly [string, ...unknown[]]>(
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
  /** Undefined without TLS, or if peers do not authenticate with certificates. */
  readonly certificate: PeerCertificate | undefined;
}

/** Starts a gRPC call on the main thread. Each later `data` message holds one gRPC message without its prefix. */
export interface CallStart {
  readonly path: string;
  /** Alternating names and values. */
  readonly headers: readonly string[];
  readonly peer: string;
  /** The number of the client's connection in its thread. */
  readonly connection: number;
  /** `Infinity` without a deadline. */
  readonly timeoutMs: number;
}

/** The status of a failed call. */
export interface CallStatus {
  readonly code: number;
  readonly details: string;
  readonly trailers: Readonly<Record<string, string | Uint8Array>>;
}

/** What an I/O thread has counted since its last report. */
export interface ThreadReport {
  readonly requests: RequestCounts;
  readonly slow: readonly SlowRequest[];
  readonly resp: RespThreadCounts;
  /** The result of `SharedReader.takeMisses`. */
  readonly missedKeys: SharedMisses | undefined;
  /** The result of `SharedReader.takeReads`. */
  readonly reads: Uint32Array | undefined;

  /** Since the start of the thread. */
  readonly port: MuxStats;
  /** Redis connections, and the HTTP and gRPC connections that the thread serves itself. */
  readonly connections: number;
}

/** The messages to a `RelayEnd`. */
type ToRelayEnd =
  | readonly [type: 'data', id: number, bytes: Uint8Array]
  | readonly [type: 'accepted', id: number, bytes: number]
  | readonly [type: 'end', id: number]
  | readonly [type: 'close', id: number];

export type ToMain =
  | ToRelayEnd
  | readonly [type: 'open', id: number, client: RelayedClient]
  | readonly [type: 'call', id: number, call: CallStart]
  /** A write of the I/O thread has failed, and the rest of its pipeline follows. */
  | readonly [type: 'failed', id: number]
  /** See `write-codec.ts`. */
  | readonly [type: 'writes', bytes: Uint8Array]
  /** See `RaftNode.renewLease`. */
  | readonly [type: 'renew']
  /** `reads` is the number of reads that wait for the barrier. */
  | readonly [type: 'barrier', number: number, reads: number]
  | readonly [
      type: 'read',
      number: number,
      keys: readonly Uint8Array[],
      level: ReadLevel | undefined,
      timeoutMs: number,
      /** Larger values are not sent: the thread has to reserve memory for them first. */
      maxBytes: number,
    ]
  /** `wasRequested` is false for a periodic report. */
  | readonly [type: 'report', report: ThreadReport, wasRequested: boolean]
  | readonly [type: 'log', level: 'debug' | 'info' | 'warn' | 'error', fields: object, message: string]
  /** The answer to `listen`. */
  | readonly [type: 'listening', fault: string | undefined];

export type ToThread =
  | ToRelayEnd
  /** A call has ended. Undefined for the status OK. */
  | readonly [type: 'finished', id: number, status: CallStatus | undefined]
  /** A peer has proved its identity. */
  | readonly [type: 'proven', id: number]
  /** The main thread has replied to everything in the client's first `receivedBytes`. */
  | readonly [type: 'plain', id: number, receivedBytes: number, state: PlainState]
  /** See `write-codec.ts`. */
  | readonly [type: 'outcomes', bytes: Uint8Array]
  /** The response to `barrier`. */
  | readonly [type: 'passed', number: number, hasPassed: boolean]
  /** A `read` has succeeded. */
  | readonly [type: 'found', number: number, found: readonly (Found | undefined)[]]
  /** A `read` has failed. */
  | readonly [type: 'unread', number: number, code: ErrorCode, message: string]
  /** The values have more than `maxBytes`. */
  | readonly [type: 'large', number: number, bytes: number]
  | readonly [type: 'listen', host: string, port: number]
  | readonly [type: ControlSignal];

/** The messages without arguments. */
export type ControlSignal = 'reload' | 'report' | 'stop listening' | 'leave' | 'close idle';

/** The messages that concern the whole thread. */
export type Control = 'listen' | ControlSignal;

/** What an I/O thread is started with. */
export interface ThreadStart {
  readonly settings: ResolvedOptions;
  /** The slot of the thread's counters in `state`. */
  readonly slot: number;
  readonly state: SharedArrayBuffer;
  /**
   * The memory of the `LeaseTable`, and the time of `sharedMs` at which the monotonic clock of the main thread was 0.
   */
  readonly lease: SharedArrayBuffer;
  readonly originMs: number;
  /** The memory of `KeyFrequencies`. */
  readonly frequencies: SharedArrayBuffer;
  readonly store: SharingStart;
  readonly storePort: MessagePort;
  readonly maxConnections: number;
  /** The main thread logs or traces each request, and so serves all connections. */
  readonly relaysAll: boolean;
}
