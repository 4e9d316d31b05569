import type { SharedBudget } from '#base';
import type { Connection } from './core/connection.ts';
import type { HasDeadline } from './deadlines.ts';
import type { RequestBudget } from './request-budget.ts';
import type { ResponseBudget } from './response-budget.ts';
import type { SharedHeaders } from './shared-headers.ts';
import type { StatusError } from './status.ts';

/** The object that processes a stream. */
export interface StreamOwner {
  /** Receives the body: `bytes` from `start` to `end`. */
  onData(bytes: Buffer, start: number, end: number, isEnd: boolean): void;
  /** Called when the client cancels the call or disconnects. */
  cancel(): void;
  /** Called when all queued data has been sent. */
  drained(): void;
}

/** The session operations that a call needs. */
export interface CallHost {
  readonly connection: Connection<StreamOwner>;
  /** The address of the client, as `address:port`. */
  readonly peer: string;
  readonly maxMessageBytes: number;
  /** Memory for incomplete messages. All clients share it. */
  readonly budget: SharedBudget;
  readonly sharedHeaders: SharedHeaders;
  /** Number of bytes that the operating system has accepted for this client. */
  readonly acceptedBytes: number;
  readonly requests: RequestBudget;
  readonly responses: ResponseBudget;
  /** Whether the socket is full. If so, `owner.drained()` is called when it has room again. */
  waitForDrainIfFull(owner: StreamOwner): boolean;
  /** Called once a call has responded and its handler has finished. */
  onCallEnd(call: HasDeadline): void;
  /** Returns the headers that report an error to the client. `path` is the method's path, if known. */
  grpcErrorHeaders(error: StatusError, path: string | undefined): readonly string[];
  /** Like `grpcErrorHeaders`, but without `grpc-status`, for clients that do not use gRPC. */
  httpErrorHeaders(error: StatusError): readonly string[];
  logHandlerError(error: unknown, path: string): void;
}
