import type { TextMapPropagator, Tracer, TracerProvider } from '@opentelemetry/api';

/** HTTP headers or gRPC metadata. */
export type TraceHeaders = Readonly<Record<string, unknown>> | { getMap(): Readonly<Record<string, unknown>> };

/** A completed request, as data for a span. */
export interface TracedRequest {
  readonly protocol: string;
  readonly verb: string;
  /** The start and end, as Unix time in milliseconds. */
  readonly startMs: number;
  readonly endMs: number;
  readonly error: string | undefined;
  /** The trace context of the client: `traceparent` and `tracestate`. */
  readonly headers: TraceHeaders;
}

type Api = typeof import('@opentelemetry/api');

/** What the application has registered with its own copy of `@opentelemetry/api`. */
interface GlobalRegistry {
  readonly trace?: TracerProvider & { getDelegateTracer?(name: string): Tracer | undefined };
  readonly propagation?: TextMapPropagator;
}

/**
 * Returns OpenTelemetry's global registry. It is read directly, because a copy of the package ignores a registry
 * created by an older version. The interfaces used here are the same in all 1.x versions.
 */
function globalRegistry(): GlobalRegistry | undefined {
  return (globalThis as { [name: symbol]: GlobalRegistry | undefined })[Symbol.for('opentelemetry.js.api.1')];
}

/**
 * Creates OpenTelemetry spans for requests, if the process has `@opentelemetry/api` with a registered provider
 * (`node --import ./instrumentation.js …`). Otherwise, a request costs only two property reads. Spans do not contain
 * keys or values, because they are user data.
 */
export class Tracing {
  #api: Api | undefined;

  /** Loads the package, if it is installed. */
  async load(): Promise<void> {
    try {
      this.#api = await import('@opentelemetry/api');
    } catch {
      this.#api = undefined;
    }
  }

  /** The tracer, or undefined if no provider would receive the spans. */
  get #tracer(): Tracer | undefined {
    const provider = this.#api && globalRegistry()?.trace;
    // A proxy provider's `getTracer` always returns a tracer, even if no real provider is behind it.
    return provider?.getDelegateTracer ? provider.getDelegateTracer('dcache') : provider?.getTracer('dcache');
  }

  get isOn(): boolean {
    return this.#tracer !== undefined;
  }

  /**
   * Records a span for a finished request, using its original timestamps. No span is open while the request is running.
   */
  record(request: TracedRequest): void {
    const api = this.#api;
    const tracer = this.#tracer;
    if (!api || !tracer) return;
    const { protocol, verb, startMs, endMs, error, headers } = request;
    const carrier = typeof headers.getMap === 'function' ? headers.getMap() : headers;
    const { propagation } = globalRegistry()!;
    const parent = propagation?.extract(api.ROOT_CONTEXT, carrier, api.defaultTextMapGetter) ?? api.ROOT_CONTEXT;
    const options = {
      kind: api.SpanKind.SERVER,
      startTime: startMs,
      attributes: { 'db.system.name': 'dcache', 'db.operation.name': verb, 'network.protocol.name': protocol },
    };
    const span = tracer.startSpan(`${protocol} ${verb}`, options, parent);
    if (error !== undefined) {
      span.setAttribute('error.type', error);
      span.setStatus({ code: api.SpanStatusCode.ERROR, message: error });
    }
    span.end(endMs);
  }
}
