import { CallMetadata, ResponsePostponed, type UnaryCall } from '#grpc';
import {
  type BatchOutcome,
  type CommandHandler,
  type cacheServiceV1,
  checkBatch,
  errorMetadata,
  toDcacheError,
  v1BatchResponse,
} from '#protocol';
import type { ApiOptions } from '../api-options.ts';
import { BatchRunner, type Step } from './batch-runner.ts';
import { cacheCalls } from './cache.ts';
import { cacheRules } from './permissions.ts';
import { type CallClient, toServiceError, type unary, unaryCalls } from './unary.ts';

type Options = Pick<ApiOptions, 'handler' | 'limits' | 'nowMs' | 'pages' | 'logger' | 'metrics'>;

type Request = ReturnType<typeof cacheServiceV1.batch.requestDeserialize>;
type DeferMetrics = (record: () => void) => void;
type Handler<Message> = ReturnType<typeof unary<Message, unknown>>;

/**
 * Returns the handler for `Batch`. Each call goes through the handler of its own method, so it has the same validation,
 * errors, metrics and span as a single call. Those handlers use a cache that only collects their reads and writes, and
 * the `BatchRunner` then runs them together.
 */
export function batchCall({ handler, limits, nowMs, pages, logger, metrics }: Options): Handler<Request> {
  const runner = new BatchRunner(handler, (isHit) => metrics?.observeRead(isHit));
  /**
   * The call to which `collector` attributes a read or write. It is set only while that call's handler runs
   * synchronously, which is enough because a handler accesses the cache once, before its first `await`.
   */
  let startingCall: { readonly steps: Step[]; readonly skip: () => void } | undefined;
  const collector: CommandHandler = {
    write: (command) => new Promise((resolve, reject) => startingCall!.steps.push({ command, resolve, reject })),
    read: (key, options) => collector.readMany([key], options).then(([found]) => found),
    readMany: (keys, { level } = {}) =>
      new Promise((resolve, reject) =>
        startingCall!.steps.push({ keys, level, resolve, reject, skip: startingCall!.skip }),
      ),
    servers: () => handler.servers(),
  };
  const handlers = unaryCalls(cacheCalls(collector, limits, nowMs, pages), logger, metrics);

  /** Starts one call's handler, which adds its cache operation to `steps`. Resolves with the call's outcome. */
  function start(
    { request, metadata }: Request['calls'][number],
    batch: UnaryCall,
    steps: Step[],
    deferMetrics: DeferMetrics,
  ) {
    return new Promise<BatchOutcome>((resolve) => {
      const { grant } = (batch.context ?? {}) as Partial<CallClient>;
      try {
        if (grant?.scope) cacheRules[request.case!].confine!(request.value as never, grant);
      } catch (thrown) {
        deferMetrics(() => metrics?.failed('grpc', 'forbidden', (batch.context as CallClient).usage));
        return resolve(toErrorOutcome(toServiceError(thrown, logger)));
      }
      const call = {
        request: request.value,
        requestBytes: batch.requestBytes / (batch.request as Request).calls.length,
        context: batch.context,
        metadata: metadata.length === 0 ? batch.metadata : new CallMetadata([...metadata, ...batch.metadata.headers]),
        deadlineMs: batch.deadlineMs,
        deferMetrics,
      };
      // An outcome without a case tells the client that the read was skipped.
      startingCall = { steps, skip: () => resolve({ case: undefined }) };
      (handlers[request.case!] as Handler<unknown>)(call as Partial<UnaryCall> as UnaryCall, (error, value) => {
        resolve(error ? toErrorOutcome(error as ServiceError) : ({ case: request.case, value } as BatchOutcome));
        // Tell the handler that its response was accepted, so that it records the call's metrics.
        return true;
      });
      startingCall = undefined;
    });
  }

  async function run(call: UnaryCall, request: Request, deferMetrics: DeferMetrics): Promise<BatchOutcome[]> {
    const session = checkBatch(request);
    const steps: Step[] = [];
    const outcomes = request.calls.map((batchedCall) => start(batchedCall, call, steps, deferMetrics));
    await runner.run({ steps, session, isRetry: request.attempt.value === true, call });
    return Promise.all(outcomes);
  }

  return (call, respond) => {
    const recorders: (() => void)[] = [];
    const recordCalls = (): void => {
      for (const record of recorders) record();
    };
    run(call, call.request, (record) => void recorders.push(record)).then(
      (outcomes) => {
        recordCalls();
        return respond(null, v1BatchResponse(outcomes));
      },
      (thrown) => {
        // This is not a failure: the gRPC server runs the batch again when there is memory for its response.
        if (thrown instanceof ResponsePostponed) return respond(thrown);
        const { code } = toDcacheError(thrown);
        // The client splits a batch that is too large, and its calls are counted when they arrive again.
        if (code !== 'too-large') {
          recordCalls();
          metrics?.failed('grpc', code, (call.context as CallClient | undefined)?.usage);
        }
        return respond(toServiceError(thrown, logger));
      },
    );
  };
}

type ServiceError = ReturnType<typeof toServiceError>;

function toErrorOutcome({ metadata, message }: ServiceError): BatchOutcome {
  const code = String(metadata.get(errorMetadata)[0]);
  return { case: 'error', value: { $typeName: 'dcache.v1.BatchError', code, message } };
}
