import type { Model } from './model.ts';
import type { Effect } from './stale.ts';

/** A command of a client, with its result if that is known. A missing key has the value `nil`, which counts as 0. */
export type CacheStep =
  | { readonly f: 'get'; readonly key: string; readonly value?: string }
  | { readonly f: 'set'; readonly key: string; readonly value: string }
  | { readonly f: 'delete'; readonly key: string; readonly existed?: boolean }
  /** Writes `to` if the key has the value `from`. If `swapped` is false, it had another value. */
  | { readonly f: 'cas'; readonly key: string; readonly from: string; readonly to: string; readonly swapped?: boolean }
  | { readonly f: 'add'; readonly key: string; readonly amount: number; readonly sum?: number }
  /** Adds an element at the end of a list, whose value here is its elements with commas. */
  | { readonly f: 'push'; readonly key: string; readonly value: string; readonly length?: number }
  /** Removes the first element. `value` is `nil` for an empty list. */
  | { readonly f: 'pop'; readonly key: string; readonly value?: string }
  /** Subtracts `amount` from `key` and adds it to `to`, if the value is sufficient. */
  | {
      readonly f: 'move';
      readonly key: string;
      readonly to: string;
      readonly amount: number;
      readonly moved?: boolean;
    };

/** Commands that take effect atomically: a single one, or a transaction. */
export type CacheAction = readonly CacheStep[];

/** The values of all keys of the object, as a sorted list of `key=value`. Missing keys are omitted. */
export type CacheState = string;

/**
 * A model of several keys. Commands on several keys combine them into one object, whose state contains all their
 * values. So use at most three keys. A model instance caches states, so use it for one history only.
 */
export function cacheModel(): Model<CacheState, CacheAction> {
  const known = new Map<CacheState, ReadonlyMap<string, string>>([['', new Map()]]);
  const entriesOf = (state: CacheState): ReadonlyMap<string, string> => {
    let entries = known.get(state);
    if (entries === undefined) {
      entries = new Map(state.split(' ').map((entry) => entry.split('=') as [string, string]));
      known.set(state, entries);
    }
    return entries;
  };
  const take = (state: CacheState, action: CacheAction): CacheState | undefined => {
    const before = entriesOf(state);
    const changes = new Map<string, string>();
    const get = (key: string): string => changes.get(key) ?? before.get(key) ?? 'nil';
    for (const step of action) if (!takes(step, get, changes)) return undefined;
    return changes.size === 0 ? state : textOf(new Map([...before, ...changes]));
  };
  // Caches results, because a search repeats the same action in the same state many times. `null` means that the result
  // is impossible.
  const taken = new Map<CacheAction, Map<CacheState, CacheState | null>>();
  return {
    name: 'cache',
    initial: '',
    step(state, action) {
      let results = taken.get(action);
      if (results === undefined) {
        results = new Map();
        taken.set(action, results);
      }
      const known = results.get(state);
      if (known !== undefined) return known ?? undefined;
      const result = take(state, action);
      results.set(state, result ?? null);
      return result;
    },
    isReadOnly: (action) =>
      action.every(
        (step) =>
          step.f === 'get' ||
          (step.f === 'cas' && step.swapped === false) ||
          (step.f === 'move' && step.moved === false) ||
          (step.f === 'pop' && step.value === 'nil') ||
          (step.f === 'delete' && step.existed === false),
      ),
    describe: (action) => action.map(describeStep).join(', '),
    describeState: (state) => (state === '' ? 'nothing' : state),
  };
}

/** Converts a single command for `findStaleRead`. The key must not be a counter. */
export function cacheEffect([step]: CacheAction): Effect {
  switch (step?.f) {
    case 'get':
      return step.value === undefined ? {} : { reads: step.value };
    case 'set':
      return { writes: step.value };
    case 'delete':
      return step.existed === false ? { reads: 'nil' } : { writes: 'nil' };
    case 'cas':
      if (step.swapped === false) return {};
      return step.swapped ? { reads: step.from, writes: step.to } : { writes: step.to };
    default:
      return {};
  }
}

/** Applies one command. Returns false if its result is impossible in this state. */
function takes(step: CacheStep, get: (key: string) => string, changes: Map<string, string>): boolean {
  const held = get(step.key);
  switch (step.f) {
    case 'get':
      return step.value === undefined || step.value === held;
    case 'set':
      changes.set(step.key, step.value);
      return true;
    case 'delete':
      if (step.existed !== undefined && step.existed !== (held !== 'nil')) return false;
      if (held !== 'nil') changes.set(step.key, 'nil');
      return true;
    case 'cas': {
      const swaps = held === step.from;
      if (step.swapped !== undefined && step.swapped !== swaps) return false;
      if (swaps) changes.set(step.key, step.to);
      return true;
    }
    case 'add': {
      const sum = numberOf(held) + step.amount;
      if (step.sum !== undefined && step.sum !== sum) return false;
      changes.set(step.key, String(sum));
      return true;
    }
    case 'push': {
      const elements = [...elementsOf(held), step.value];
      if (step.length !== undefined && step.length !== elements.length) return false;
      changes.set(step.key, elements.join(','));
      return true;
    }
    case 'pop': {
      const [first = 'nil', ...rest] = elementsOf(held);
      if (step.value !== undefined && step.value !== first) return false;
      if (first !== 'nil') changes.set(step.key, rest.length === 0 ? 'nil' : rest.join(','));
      return true;
    }
    case 'move': {
      const moves = numberOf(held) >= step.amount;
      if (step.moved !== undefined && step.moved !== moves) return false;
      if (!moves) return true;
      changes.set(step.key, String(numberOf(held) - step.amount));
      changes.set(step.to, String(numberOf(get(step.to)) + step.amount));
      return true;
    }
  }
}

function elementsOf(held: string): readonly string[] {
  return held === 'nil' ? [] : held.split(',');
}

function numberOf(held: string): number {
  return held === 'nil' ? 0 : Number(held);
}

function textOf(entries: ReadonlyMap<string, string>): CacheState {
  return [...entries]
    .filter(([, value]) => value !== 'nil')
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join(' ');
}

function describeStep(step: CacheStep): string {
  const answer = (known: unknown): string => (known === undefined ? '' : `: ${known}`);
  switch (step.f) {
    case 'get':
      return `get ${step.key}${answer(step.value)}`;
    case 'set':
      return `set ${step.key} ${step.value}`;
    case 'delete':
      return `delete ${step.key}${answer(step.existed)}`;
    case 'cas':
      return `cas ${step.key} ${step.from} ${step.to}${answer(step.swapped)}`;
    case 'add':
      return `add ${step.key} ${step.amount}${answer(step.sum)}`;
    case 'push':
      return `push ${step.key} ${step.value}${answer(step.length)}`;
    case 'pop':
      return `pop ${step.key}${answer(step.value)}`;
    case 'move':
      return `move ${step.amount} from ${step.key} to ${step.to}${answer(step.moved)}`;
  }
}
