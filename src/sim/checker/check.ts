/**
 * The entry point of the checker. A history is linearizable if and only if the history of each key is (Herlihy and
 * Wing's locality, TOPLAS 1990; Horn and Kroening, Faster linearizability checking via P-compositionality, FORTE 2015).
 * So it splits the history by key and checks each part.
 */
import type { Operation } from '../history.ts';
import { type Explanation, explain } from './explain.ts';
import type { Model } from './model.ts';
import { findUnexplained, SearchLimitError, type SearchLimits } from './search.ts';

/** The result of the checker. */
export type Verdict<State, Action> =
  | { readonly isLinearizable: true }
  | { readonly isLinearizable: false; readonly explanation: Explanation<State, Action> };

/**
 * Checks `operations`, whose positions must all differ. If several keys have errors, explains the first one.
 *
 * @throws SearchLimitError if a key has too much concurrency for the limits in `options`, and there is no error with
 * another key.
 */
export function checkLinearizable<State, Action>(
  model: Model<State, Action>,
  operations: readonly Operation<Action>[],
  options: SearchLimits = {},
): Verdict<State, Action> {
  let worst: { operations: Operation<Action>[]; failed: Operation<Action> } | undefined;
  let limit: SearchLimitError | undefined;
  for (const [key, part] of partition(operations)) {
    try {
      const failed = findUnexplained(model, part, options);
      if (failed !== undefined && (worst === undefined || failed.returnedAt! < worst.failed.returnedAt!))
        worst = { operations: part, failed };
    } catch (error) {
      if (!(error instanceof SearchLimitError)) throw error;
      limit ??= new SearchLimitError(`key ${JSON.stringify(key)}: ${error.message}`);
    }
  }
  if (worst === undefined && limit !== undefined) throw limit;
  if (worst === undefined) return { isLinearizable: true };
  return { isLinearizable: false, explanation: explain(model, worst.operations, worst.failed, options) };
}

function partition<Action>(operations: readonly Operation<Action>[]): Map<string, Operation<Action>[]> {
  const parts = new Map<string, Operation<Action>[]>();
  for (const operation of operations) {
    const part = parts.get(operation.key);
    if (part === undefined) parts.set(operation.key, [operation]);
    else part.push(operation);
  }
  return parts;
}
