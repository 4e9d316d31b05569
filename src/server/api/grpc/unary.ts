import { type Caller, type Logger, utf8 } from '#base';
import {
  type Answer,
  CallMetadata,
  type Implementation,
  ResponsePostponed,
  type StatusError,
  type UnaryCall,
} from '#grpc';
import { type DcacheError, type GrpcMethod, type Reply, toDcacheError } from '#protocol';
import { type Grant, noSuchKey, type Usage, type WriteReceiver } from '#protocol/commands';
import type { RequestDetails, RequestMetrics, RequestSeries } from '../../observe/metrics-requests.ts';
import { CallCaller } from './call-caller.ts';
import { errorTrailers } from './failure.ts';
import { WriteCall } from './write-call.ts';

/** The client of a call. The `GuardedGrpcServer` stores this in the call's `context`. */
export interface CallClient {
  readonly grant: Grant;
  readonly usage: Usage | undefined;
}

/** The context of a call. */
export interface CallContext {
  readonly grant?: Grant | undefined;
  readonly metadata: CallMetadata;
  /** The time at which the client stops waiting, on the `Clock.monotonicMs` scale. Infinite if there is no deadline. */
  readonly deadlineMs: number;
  readonly caller: Caller;
  /** Reserves memory for the response (see `ReadOptions`). Every read that returns values must pass it on. */
  readonly admit: (bytes: number) => void;
  /** Whether the client has marked the call as a repetition of a write. */
  readonly isRepeat?: boolean;
}

/** Handles a call. */
export type UnaryHandler<Request, Response> = (request: Request, call: CallContext) => Promise<Response>;

/** The handlers of the unary methods of a service. */
export type UnaryCalls<Methods> = {
  readonly [Name in keyof Methods]: Methods[Name] extends GrpcMethod<infer Request, infer Response>
    ? UnaryHandler<Request, Response> | WriteCall<Request, Response>
    : never;
};

/** The state shared by all calls of a method. */
interface MethodContext {
  readonly logger: Logger;
  readonly metrics: RequestMetrics | undefined;
  readonly series: RequestSeries | undefined;
  /** Converts a write's reply to a gRPC response. Undefined if the handler returns the response itself. */
  readonly toResponse: ((reply: Reply) => unknown) | undefined;
}

/** The parts of a call that its metrics need. */
interface MeasuredCall {
  readonly request: unknown;
  readonly metadata: CallMetadata;
  readonly requestBytes: number;
  readonly context: unknown;
  /** Set for a call in a batch. Receives the function that records the call, because the batch may be sent again. */
  readonly deferMetrics?: (record: () => void) => void;
}

/** A call in progress. Once it has finished, this object describes it for the slow log and traces. */
class RunningCall implements RequestDetails, WriteReceiver {
  readonly id: number | undefined;
  error: DcacheError | undefined = undefined;
  sentBytes = 0;
  /** The response, until its reads have been counted. */
  #response: unknown;
  readonly #method: MethodContext;
  readonly #call: MeasuredCall;
  readonly #respond: Answer;
  readonly #startMs: number;

  constructor(method: MethodContext, call: MeasuredCall, respond: Answer) {
    const { metrics } = method;
    this.#method = method;
    this.#call = call;
    this.#respond = respond;
    this.#startMs = metrics ? performance.now() : 0;
    this.id = metrics?.nextId();
  }

  get headers(): CallMetadata {
    return this.#call.metadata;
  }

  get usage(): Usage | undefined {
    return (this.#call.context as CallClient | undefined)?.usage;
  }

  get receivedBytes(): number {
    return this.#call.requestBytes;
  }

  /** The request's key. Undefined unless it has exactly one. */
  get key(): Uint8Array | undefined {
    const { key } = this.#call.request as { readonly key?: unknown };
    if (typeof key === 'string') return utf8(key);
    return key instanceof Uint8Array ? key : undefined;
  }

  resolve(result: unknown): void {
    const { toResponse } = this.#method;
    let response = result;
    try {
      if (toResponse) response = toResponse(result as Reply);
    } catch (thrown) {
      return this.reject(thrown);
    }
    this.#response = response;
    // False means that there is no memory for the response. The read will be retried, so do not count it yet.
    if (this.#respond(null, response) !== false) this.#recordMetrics();
  }

  reject(thrown: unknown): void {
    if (thrown instanceof ResponsePostponed) {
      // The read will be retried, so do not count it yet.
      this.#respond(thrown);
      return;
    }
    this.#respond(toServiceError(thrown, this.#method.logger));
    // The original API reports a miss as an error.
    if (thrown === noSuchKey && this.#method.series?.verb === 'get') this.usage?.countRead(/* isHit */ false);
    else if (this.#method.metrics) this.error = toDcacheError(thrown);
    this.#recordMetrics();
  }

  #recordMetrics(): void {
    if (this.#call.deferMetrics) this.#call.deferMetrics(() => this.#record());
    else this.#record();
  }

  #record(): void {
    const { metrics, series, toResponse } = this.#method;
    const { usage } = this;
    if (usage && !toResponse && this.#response) this.sentBytes = countReads(this.#response as ReadResponse, usage);
    if (series) metrics?.recordRequest(series, this.#startMs, this);
    else if (usage) usage.counts.requests++;
  }
}

/** The fields of the responses that contain values. */
interface ReadResponse {
  readonly $typeName: string;
  readonly value?: Uint8Array;
  readonly entry?: { readonly value: Uint8Array };
  readonly results?: readonly ReadResponse[];
}

/** Counts the hits and misses in a response, and returns the size of its values. */
function countReads({ $typeName, value, entry, results }: ReadResponse, usage: Usage): number {
  if ($typeName === 'dcache.v1.GetManyResponse') return results!.reduce((sum, one) => sum + countReads(one, usage), 0);
  if (
    $typeName !== 'dcache.v1.GetResponse' &&
    $typeName !== 'dcache.v1.GetNearResponse' &&
    $typeName !== 'pb.GetResponse'
  )
    return 0;
  const found = entry?.value ?? value;
  usage.countRead(found !== undefined);
  return found?.length ?? 0;
}

/** Returns a handler that responds to a call with the result or error of `run`. */
export function unary<Request, Response>(
  run: UnaryHandler<Request, Response> | WriteCall<Request, Response>,
  logger: Logger,
  instrumentation?: { readonly metrics: RequestMetrics; readonly verb: string } | undefined,
): (call: UnaryCall & { readonly request: Request }, respond: Answer) => void {
  const method: MethodContext = {
    logger,
    metrics: instrumentation?.metrics,
    series: instrumentation?.metrics.seriesFor('grpc', instrumentation.verb),
    toResponse: run instanceof WriteCall ? run.toResponse : undefined,
  };
  return (call, respond) => {
    const runningCall = new RunningCall(method, call, respond);
    if (run instanceof WriteCall) run.start(call.request, runningCall, callContextOf(call));
    else
      invoke(run, call).then(
        (response) => runningCall.resolve(response),
        (thrown) => runningCall.reject(thrown),
      );
  };
}

/** Returns the handlers for all unary methods of a service. */
export function unaryCalls<Methods>(
  calls: UnaryCalls<Methods>,
  logger: Logger,
  metrics?: RequestMetrics | undefined,
): Implementation {
  return Object.fromEntries(
    Object.entries(calls).map(([name, run]) => {
      // Metric labels use snake case: `getMany` becomes `get_many`.
      const verb = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
      return [name, unary(run as UnaryHandler<object, object>, logger, metrics && { metrics, verb })];
    }),
  );
}

/**
 * A handler stops waiting for a leader this long before the call's deadline, so that it can report that the call had no
 * effect. At the deadline itself, the gRPC server knows only that a handler is still running.
 */
const deadlineMarginMs = 10;

export function callContextOf(call: UnaryCall): CallContext {
  return {
    grant: (call.context as CallClient | undefined)?.grant,
    metadata: call.metadata,
    deadlineMs: call.deadlineMs - deadlineMarginMs,
    caller: new CallCaller(call),
    admit: (bytes) => call.admit(bytes),
    isRepeat: call.metadata.get('dcache-repeat').length > 0,
  };
}

/** Calls `run`, and turns a synchronous exception into a rejection. */
function invoke<Request, Response>(
  run: (request: Request, call: CallContext) => Promise<Response>,
  call: UnaryCall & { readonly request: Request },
): Promise<Response> {
  try {
    return run(call.request, callContextOf(call));
  } catch (error) {
    return Promise.reject(error);
  }
}

/** Converts anything thrown to a gRPC error: status and message, and the exact code in the trailing metadata. */
export function toServiceError(
  thrown: unknown,
  logger: Logger,
): StatusError & { readonly metadata: CallMetadata } & Error {
  const error = toDcacheError(thrown);
  if (error.code === 'internal') logger.error({ err: thrown }, 'gRPC call failed');
  // Report `no-leader` as the reason for a timeout. While the client is connected, a handler times out only when it is
  // waiting for a leader. The gRPC server itself reports all other timeouts.
  const metadata = new CallMetadata(Object.entries(errorTrailers(error.code, 'no-leader')).flat());
  return Object.assign(new Error(error.message), { code: error.grpcStatus, details: error.message, metadata });
}
