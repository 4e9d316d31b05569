import { type Clock, findTracing, spanKey, type TraceContext, type TraceSpan } from '#base';
import { CacheError } from '../errors.ts';

type Tracing = NonNullable<ReturnType<typeof findTracing>>;

/** `SpanStatusCode.ERROR`. */
const errorStatus = 2;

/**
 * The OpenTelemetry span of a fill, including its wait for another node and for the second tier. The keys of a batch
 * share one span. It contains no keys, values or error messages.
 */
export class FillSpan {
  readonly #tracing: Tracing;
  readonly #parent: TraceContext;
  readonly #clock: Clock;
  #span: TraceSpan | undefined;
  #startedAtMs = 0;
  #keyCount = 0;
  #activeFillCount = 0;

  /** Returns undefined unless the caller runs within a span. The new span starts with the first `begin`. */
  static ofCaller(clock: Clock): FillSpan | undefined {
    const tracing = findTracing('dcache/bcache');
    const parent = tracing?.registry.context?.active();
    return tracing && parent?.getValue(spanKey) ? new FillSpan(tracing, parent, clock) : undefined;
  }

  private constructor(tracing: Tracing, parent: TraceContext, clock: Clock) {
    this.#tracing = tracing;
    this.#parent = parent;
    this.#clock = clock;
  }

  /** Adds a key to the span, starting the span if necessary. Each call must be followed by `end`. */
  begin(isBackground: boolean): void {
    if (this.#activeFillCount++ === 0) {
      const attributes = { 'bcache.fill.background': isBackground, 'bcache.fill.local': false };
      this.#span = this.#tracing.tracer.startSpan('bcache fill', { attributes }, this.#parent);
      this.#startedAtMs = this.#clock.monotonicMs();
      this.#keyCount = 0;
    }
    this.#keyCount++;
    if (!isBackground) this.#span?.setAttribute('bcache.fill.background', false);
  }

  /** Makes the spans that `filler` creates children of this span. */
  around<A extends unknown[], T>(filler: (...args: A) => T): (...args: A) => T {
    return (...args) => {
      const span = this.#span;
      if (span === undefined) return filler(...args);
      const waitMs = this.#clock.monotonicMs() - this.#startedAtMs;
      span.setAttributes({ 'bcache.fill.local': true, 'bcache.fill.wait_ms': waitMs });
      return this.#tracing.registry.context!.with(this.#parent.setValue(spanKey, span), () => filler(...args));
    };
  }

  fail(error: unknown): void {
    this.#span?.setAttribute('error.type', error instanceof CacheError ? error.code : '_OTHER');
    this.#span?.setStatus({ code: errorStatus });
  }

  /** Finishes the fill of one key. The span ends when no fills remain. */
  end(): void {
    if (--this.#activeFillCount > 0) return;
    this.#span?.setAttribute('bcache.fill.count', this.#keyCount);
    this.#span?.end();
    this.#span = undefined;
  }
}
