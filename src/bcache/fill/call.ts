import type { Random } from '#base';
import { type Duration, toTtlMs } from '../arguments/duration.ts';
import type { Flight } from '../locks/flight.ts';
import { checkTags, type FillContext, type FillDefaults } from './options.ts';

/**
 * A single invocation of a filler (a `getOrSet` callback): its context, and the TTL and tags that the filler sets
 * through that context. `flight` is the pending fill, which provides the abort signal.
 */
export class FillCall<V> {
  readonly context: FillContext<V>;
  tags: readonly string[];
  readonly options: FillDefaults;
  ttlMs: number;
  isSkipped = false;

  constructor(options: FillDefaults, stale: V | undefined, flight: Flight) {
    this.options = options;
    this.ttlMs = options.ttlMs;
    this.tags = options.tags;
    this.context = new Context(this, stale, flight);
  }

  /** Returns the result's TTL. If it is 0 or less, the result is not stored. */
  chooseTtlMs(value: V | undefined, random: Random): number {
    const { jitterMs, negativeTtlMs } = this.options;
    if (this.isSkipped) return 0;
    let ttlMs = this.ttlMs;
    if (value === undefined || value === null) {
      if (negativeTtlMs !== undefined) ttlMs = negativeTtlMs;
      else if (value === undefined) return 0;
    }
    return jitterMs > 0 ? ttlMs - Math.min(ttlMs, random.next() * jitterMs) : ttlMs;
  }
}

/** A private field would fail if the filler wraps its context in a proxy, or inherits from it. */
const getSignal = Symbol('getSignal');

/**
 * A class, because V8 is slow to create an object literal with a getter. All members are own properties, so that
 * destructuring and `{ ...context }` work.
 */
class Context<V> implements FillContext<V> {
  /** All contexts share one getter, which keeps their shape the same. */
  static readonly #signalProperty: PropertyDescriptor = {
    enumerable: true,
    configurable: true,
    get(this: Context<unknown>): AbortSignal {
      return this[getSignal]();
    },
  };

  declare readonly [getSignal]: () => AbortSignal;
  declare readonly signal: AbortSignal;
  readonly stale: V | undefined;
  readonly skip: () => undefined;
  readonly setTtl: (ttl: Duration) => void;
  readonly setTags: (tags: readonly string[]) => void;

  constructor(call: FillCall<V>, stale: V | undefined, flight: Flight) {
    this[getSignal] = () => flight.signal;
    Object.defineProperty(this, 'signal', Context.#signalProperty);
    this.stale = stale;
    this.skip = () => {
      call.isSkipped = true;
      return undefined;
    };
    this.setTtl = (ttl) => {
      call.ttlMs = toTtlMs(ttl, 'setTtl', call.options.onSeconds);
    };
    this.setTags = (tags) => {
      call.tags = checkTags(tags);
    };
  }
}
