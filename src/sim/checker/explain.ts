/**
 * Explains why a history is not linearizable, with as few operations as possible: those that cannot be put in order,
 * and the possible states of the object before them.
 *
 * Each step preserves the error, so the shown operations are impossible by themselves:
 *
 * 1. `search.ts` finds the shortest prefix with an error. Later operations are ignored. Operations that are in progress
 *    at its end may have taken effect or not.
 * 2. The start of the history is replaced by the set of states to which it can lead. Operations in progress at this cut
 *    may take effect later or never. Of all cuts that preserve the error, it uses the latest one before which the
 *    unexplained response was still possible, so that the reason is included. If it was never possible, it uses the
 *    latest cut.
 * 3. Unnecessary reads are removed. Removing a read cannot create an error.
 * 4. A write is removed if the error remains even when the write may take effect at any time or never. The last write
 *    that can explain the result of a shown read is kept, to make the explanation readable.
 */
import type { Operation } from '../history.ts';
import type { Model } from './model.ts';
import { findUnexplained, SearchLimitError, type SearchOptions } from './search.ts';

export interface Explanation<State, Action> {
  readonly key: string;
  /** The operation whose response is impossible in any order. */
  readonly failed: Operation<Action>;
  /** The possible states of the object before the shown operations. */
  readonly statesBefore: readonly State[];
  /**
   * The operations in the order of their requests, including `failed`. Those that were in progress at the end or at the
   * cut are shown as open.
   */
  readonly operations: readonly Operation<Action>[];
}

/**
 * Limit for the steps of all searches in one explanation. A step takes some tens of nanoseconds. Above the limit, the
 * explanation is longer than necessary.
 */
const maxSteps = 2 ** 24;
/** Limit for the configurations in one of these searches. Above it, the operations are kept. */
const maxConfigurations = 2_000;

/** `operations` are those of one key, and `failed` is the result of `findUnexplained`. */
export function explain<State, Action>(
  model: Model<State, Action>,
  operations: readonly Operation<Action>[],
  failed: Operation<Action>,
  options: Pick<SearchOptions<State>, 'maxConfigurations' | 'maxComparisons'> = {},
): Explanation<State, Action> {
  const end = failed.returnedAt!;
  const prefix = operations
    .filter((operation) => operation.invokedAt <= end)
    .map((operation) => (operation.returnedAt! <= end ? operation : { ...operation, returnedAt: undefined }));
  const cuts: Cut<State>[] = [];
  const onEvent = (position: number, states: () => State[]): void => void cuts.push({ position, states: states() });
  findUnexplained(model, prefix, { ...options, onEvent });
  const trials = new Trials(model);
  const window = bestCut(model, prefix, failed, cuts, trials);
  return { key: failed.key, failed, ...leaveOut(model, window, failed, trials) };
}

interface Cut<State> {
  readonly position: number;
  readonly states: readonly State[];
}

type Window<State, Action> = Pick<Explanation<State, Action>, 'statesBefore' | 'operations'>;

function bestCut<State, Action>(
  model: Model<State, Action>,
  prefix: readonly Operation<Action>[],
  failed: Operation<Action>,
  cuts: readonly Cut<State>[],
  trials: Trials<State, Action>,
): Window<State, Action> {
  const isStillPossible = (state: State): boolean =>
    model.blur === undefined
      ? model.step(state, failed.action) !== undefined
      : model.blur(state, [failed.action]) === state && state !== model.blur(state, []);
  const candidates = cuts.filter(({ states }) => states.some(isStillPossible));
  for (const { position, states } of (candidates.length > 0 ? candidates : cuts).toReversed()) {
    const operations = prefix
      .filter((operation) => operation.returnedAt === undefined || operation.returnedAt > position)
      .map((operation) =>
        operation.invokedAt > position || model.isReadOnly(operation.action)
          ? operation
          : { ...operation, returnedAt: undefined },
      );
    if (trials.isImpossible(operations, states)) return { statesBefore: states, operations };
  }
  return { statesBefore: [model.initial], operations: prefix };
}

function leaveOut<State, Action>(
  model: Model<State, Action>,
  { statesBefore, operations }: Window<State, Action>,
  failed: Operation<Action>,
  trials: Trials<State, Action>,
): Window<State, Action> {
  let kept = operations;
  let free: readonly Operation<Action>[] = [];
  /** Removes these operations if the error remains. Returns whether it has removed them. */
  const canGo = (some: readonly Operation<Action>[], isRead: boolean): boolean => {
    const gone = new Set(some);
    const rest = kept.filter((other) => !gone.has(other));
    const freed = isRead
      ? free
      : [...free, ...some.map((each, at) => ({ ...each, invokedAt: -1 - free.length - at, returnedAt: undefined }))];
    if (!trials.isImpossible([...rest, ...freed], statesBefore)) return false;
    kept = rest;
    free = freed;
    return true;
  };
  /**
   * Tries to remove all operations, else each half separately. In a long history, nearly all can be removed, so this
   * needs few searches.
   */
  const leaveOutOf = (some: readonly Operation<Action>[], isRead: boolean): void => {
    if (some.length === 0 || canGo(some, isRead) || some.length === 1) return;
    const half = some.length >> 1;
    leaveOutOf(some.slice(0, half), isRead);
    leaveOutOf(some.slice(half), isRead);
  };
  const others = operations.filter(({ invokedAt }) => invokedAt !== failed.invokedAt);
  leaveOutOf(others.filter(({ action }) => model.isReadOnly(action)).toReversed(), true);
  // Start with the operations at the cut, because the first few may be sufficient.
  let writes = others.filter(({ action }) => !model.isReadOnly(action));
  for (let count = 1; count < writes.length; count *= 4)
    if (canGo(writes.slice(count), false)) writes = writes.slice(0, count);
  leaveOutOf(writes.toReversed(), false);
  const sources = kept.map((read) => (model.isReadOnly(read.action) ? sourceOf(model, read, operations) : undefined));
  return { statesBefore, operations: operations.filter((each) => kept.includes(each) || sources.includes(each)) };
}

/** The last operation before the response of `read` that can explain its result. */
function sourceOf<State, Action>(
  model: Model<State, Action>,
  read: Operation<Action>,
  operations: readonly Operation<Action>[],
): Operation<Action> | undefined {
  return operations.findLast((operation) => {
    if (model.isReadOnly(operation.action) || operation.invokedAt > read.returnedAt!) return false;
    const state = model.step(model.initial, operation.action);
    return state !== undefined && model.step(state, read.action) !== undefined;
  });
}

class Trials<State, Action> {
  readonly #model: Model<State, Action>;
  readonly #steps = { left: maxSteps };

  constructor(model: Model<State, Action>) {
    this.#model = model;
  }

  /** Returns true only if it is certain. */
  isImpossible(operations: readonly Operation<Action>[], initialStates: readonly State[]): boolean {
    if (this.#steps.left <= 0) return false;
    const options = { initialStates, maxConfigurations, steps: this.#steps };
    try {
      return findUnexplained(this.#model, operations, options) !== undefined;
    } catch (error) {
      if (error instanceof SearchLimitError) return false;
      throw error;
    }
  }
}
