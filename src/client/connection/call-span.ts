import { findTracing, spanKey, type TraceContext, type TraceSpan } from '#base';
import { splitAddress } from '../options/address.ts';

const scope = 'dcache/client';
/** `SpanKind.CLIENT` and `SpanStatusCode.ERROR`. */
const clientKind = 2;
const errorStatus = 2;

/** A span that covers a call and its retries (OpenTelemetry, "Semantic conventions for database client spans"). */
export interface CallSpan {
  /** The trace context for the server: alternating names and values. */
  readonly metadata: readonly string[];
  onAttempt(address: string): void;
  fail(error: unknown): void;
  end(): void;
}

/** The part of a span that an attempt uses. */
export type AttemptSpan = Pick<CallSpan, 'metadata' | 'onAttempt'>;

/**
 * Starts a call's span. Returns undefined if the application has registered no provider, or if the call is not part of
 * a trace.
 */
export function startSpan(operation: string, batchSize = 1): CallSpan | undefined {
  const tracing = findTracing(scope);
  if (!tracing) return undefined;
  const { tracer, registry } = tracing;
  const parent = registry.context?.active() ?? contextOf({});
  // Trace only calls that have a parent span. Skip this check if there is no context manager, because then no call has
  // a parent.
  if (registry.context && !parent.getValue(spanKey)) return undefined;
  const attributes = {
    'db.system.name': 'dcache',
    'db.operation.name': operation,
    ...(batchSize > 1 && { 'db.operation.batch.size': batchSize }),
  };
  const span = tracer.startSpan(operation, { kind: clientKind, attributes }, parent);
  const carrier: Record<string, unknown> = {};
  registry.propagation?.inject(parent.setValue(spanKey, span), carrier, { set: Reflect.set });
  return toCallSpan(span, operation, toMetadata(carrier));
}

function toCallSpan(span: TraceSpan, operation: string, metadata: readonly string[]): CallSpan {
  return {
    metadata,
    onAttempt(address) {
      const { host, port } = splitAddress(address);
      span.setAttributes({ 'server.address': host, 'server.port': port });
    },
    fail(error) {
      const code = String((error as { code?: unknown } | undefined)?.code ?? '_OTHER');
      // An unmet condition, such as a lock that is already held, is a normal result. Increments have no condition, so
      // for them this code is a real error.
      if (code === 'precondition-failed' && operation !== 'increment') return;
      // Record only the code, because the message may contain a key.
      span.setAttribute('error.type', code);
      span.setStatus({ code: errorStatus });
    },
    end: () => span.end(),
  };
}

/**
 * Converts trace headers to gRPC metadata. Omits what could make the server reject the call: invalid headers, and
 * baggage, which can be large.
 */
function toMetadata(carrier: Record<string, unknown>): string[] {
  return (
    Object.entries(carrier)
      .map(([name, value]) => [name.toLowerCase(), String(value).trim()] as const)
      // A value must be printable ASCII of at most 1,024 characters.
      .filter(([name, value]) => name !== 'baggage' && /^[\w.-]+$/.test(name) && /^[\x20-\x7e]{1,1024}$/.test(value))
      .flat()
  );
}

/** Creates a minimal trace context, for an application without a context manager. */
function contextOf(values: Readonly<Record<symbol, unknown>>): TraceContext {
  return {
    getValue: (key) => values[key],
    setValue: (key, value) => contextOf({ ...values, [key]: value }),
    deleteValue: (key) => contextOf({ ...values, [key]: undefined }),
  };
}
