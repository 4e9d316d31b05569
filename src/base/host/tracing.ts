// Finds the application's OpenTelemetry setup without loading `@opentelemetry/api`. All 1.x versions of that package
// register it in one global object. The types below are the parts of the API that we use.

type Attributes = Record<string, string | number | boolean>;

export interface TraceContext {
  getValue(key: symbol): unknown;
  setValue(key: symbol, value: unknown): TraceContext;
  deleteValue(key: symbol): TraceContext;
}

export interface TraceSpan {
  setAttribute(name: string, value: Attributes[string]): unknown;
  setAttributes(attributes: Attributes): unknown;
  setStatus(status: { code: number }): unknown;
  end(): void;
}

interface Tracer {
  startSpan(name: string, options: { kind?: number; attributes: Attributes }, parent: TraceContext): TraceSpan;
}

interface Registry {
  readonly trace?: { getTracer(name: string): Tracer; getDelegateTracer?(name: string): Tracer | undefined };
  readonly context?: { active(): TraceContext; with<T>(context: TraceContext, run: () => T): T };
  readonly propagation?: { inject(context: TraceContext, carrier: object, setter: { set: typeof Reflect.set }): void };
}

const registryKey = Symbol.for('opentelemetry.js.api.1');
/** The key under which a context stores its span. */
export const spanKey: symbol = Symbol.for('OpenTelemetry Context Key SPAN');

/** Returns the tracer for an instrumentation scope, or undefined if the application has not registered a provider. */
export function findTracing(scope: string): { readonly tracer: Tracer; readonly registry: Registry } | undefined {
  const registry = (globalThis as { [name: symbol]: Registry | undefined })[registryKey];
  const provider = registry?.trace;
  if (!provider) return undefined;
  const tracer = provider.getDelegateTracer ? provider.getDelegateTracer(scope) : provider.getTracer(scope);
  return tracer && { tracer, registry };
}
