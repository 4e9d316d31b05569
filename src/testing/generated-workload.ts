/**
 * Generates a cache workload from a seed. It mixes up to four kinds of keys, each with its own rate, entry size and
 * distance between accesses. A policy that is tuned on a fixed list of workloads tends to fail on the next one.
 */
import { SeededRandom } from '#base';
import type { CacheRequest } from './cache-workloads.ts';

/** The default memory limit for which workloads are generated. */
export const generatedCacheBytes = 1_000_000;
const turnovers = 24;
const maxRequestsPerByte = 0.4;
const kinds = ['pages', 'pages', 'pages', 'sessions', 'sessions', 'tokens', 'counters', 'loop', 'unread'] as const;

interface Source {
  readonly kind: (typeof kinds)[number];
  /** The size of an entry, including its key and overhead. */
  readonly bytes: number;
  /** The probability that the source is active in a step. */
  readonly rate: number;
}

type Emit = (kind: CacheRequest[0], key: number, delaySteps?: number) => void;
type Step = (now: number) => void;

export class GeneratedWorkload {
  readonly requests: CacheRequest[] = [];
  readonly name: string;
  readonly #random: SeededRandom;
  readonly #cacheBytes: number;
  /** The number of steps in which all sources together could write the whole cache once. */
  readonly #turnover: number;

  constructor(seed: number, cacheBytes: number = generatedCacheBytes) {
    this.#random = new SeededRandom(seed);
    this.#cacheBytes = cacheBytes;
    const sources = Array.from({ length: this.#pick(1, 2, 2, 3, 3, 4) }, (_, at): Source => {
      const kind = this.#pick(...kinds.filter((one) => at > 0 || one !== 'unread'));
      return { kind, bytes: this.#pick(80, 350, 350, 350, 3_050), rate: this.#between(0.05, 1) };
    });
    this.name = sources.map(({ kind, bytes }) => `${kind} of ${bytes} B`).join(' + ');
    this.#turnover = cacheBytes / sources.reduce((sum, { bytes, rate }) => sum + rate * bytes, 0);
    this.#run(sources);
  }

  #run(sources: readonly Source[]): void {
    const due = new Map<number, CacheRequest[]>();
    let now = 0;
    const steps = sources.map((source, at) =>
      this.#stepOf(source, (kind, key, delaySteps) => {
        const request = [kind, key * sources.length + at, source.bytes] as const;
        if (delaySteps === undefined) return void this.requests.push(request);
        const time = now + Math.ceil(delaySteps);
        if (!due.get(time)?.push(request)) due.set(time, [request]);
      }),
    );
    for (; now < turnovers * this.#turnover && this.requests.length < maxRequestsPerByte * this.#cacheBytes; now++) {
      for (let at = 0; at < steps.length; at++) if (this.#chance(sources[at]!.rate)) steps[at]!(now);
      for (const request of due.get(now) ?? []) this.requests.push(request);
      due.delete(now);
    }
  }

  #stepOf({ kind, bytes }: Source, emit: Emit): Step {
    const capacity = this.#cacheBytes / bytes;
    if (kind === 'pages') return this.#pages(Math.ceil(capacity * this.#between(0.3, 20)), emit);
    if (kind !== 'loop') return this.#newKeys(kind, emit);
    const length = Math.ceil(capacity * this.#between(0.1, 2));
    let position = 0;
    return () => emit('fetch', position++ % length);
  }

  /** Cache-aside reads with a Zipf-like popularity. Some workloads invalidate pages, or replace all keys regularly. */
  #pages(count: number, emit: Emit): Step {
    const exponent = 1 - this.#between(0.4, 1.2);
    const range = (count + 1) ** exponent - 1;
    const writeShare = this.#pick(0, 0, 0.05, 0.3);
    const write = this.#pick('set', 'delete');
    const deploymentSteps = this.#chance(1 / 3) ? 5 * this.#turnover : Number.POSITIVE_INFINITY;
    return (now) => {
      const rank = Math.floor((1 + range * this.#random.next()) ** (1 / exponent));
      emit(this.#chance(writeShare) ? write : 'fetch', count * Math.floor(now / deploymentSteps) + rank);
    };
  }

  /** Each step creates a key. Some keys are accessed again: tokens once, sessions and counters several times. */
  #newKeys(kind: Source['kind'], emit: Emit): Step {
    const meanGap = this.#turnover * this.#between(0.02, 1);
    const isRegular = this.#chance(0.3);
    const isWrittenTwice = this.#chance(0.3);
    const isDeleted = this.#chance(0.2);
    const returningShare = kind === 'unread' ? 0 : this.#between(0.05, 1);
    const repeatShare = kind === 'tokens' ? 0 : this.#pick(0.5, 0.8, 0.9);
    const access = kind === 'counters' ? 'update' : this.#pick('get', 'get', 'fetch');
    return (key) => {
      emit('set', key);
      if (isWrittenTwice) emit('set', key);
      if (!this.#chance(returningShare)) return;
      let delay = 0;
      do {
        delay += meanGap * (isRegular ? this.#between(0.8, 1.2) : -Math.log(1 - this.#random.next()));
        emit(access, key, delay);
      } while (this.#chance(repeatShare));
      if (isDeleted) emit('delete', key, delay);
    };
  }

  #pick<const Choice>(...choices: Choice[]): Choice {
    return choices[this.#random.below(choices.length)]!;
  }

  #chance(probability: number): boolean {
    return this.#random.next() < probability;
  }

  /** A random number whose logarithm is uniformly distributed. */
  #between(low: number, high: number): number {
    return low * (high / low) ** this.#random.next();
  }
}
