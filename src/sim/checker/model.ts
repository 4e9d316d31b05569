import type { Effect } from './stale.ts';

/**
 * A sequential specification of an object, against which a history is checked. States are compared with `===`, so they
 * must be strings, numbers or null.
 */
export interface Model<State, Action> {
  readonly name: string;
  readonly initial: State;
  /** The state after `action`. Undefined if its result is impossible in `state`. */
  step(state: State, action: Action): State | undefined;
  /** Whether `action` never changes the state. */
  isReadOnly(action: Action): boolean;
  /**
   * Returns a representative for all states that none of the future read-only actions in `observations` can
   * distinguish. Optional: it only makes the search faster.
   */
  blur?(state: State, observations: Iterable<Action>): State;
  /** Text for people. Actions with equal texts must be interchangeable. */
  describe(action: Action): string;
  /** Text for people. */
  describeState(state: State): string;
}

/** The value of a register: a number in Clojure's notation, or `nil` before the first write. */
export type RegisterValue = string;

/** The actions of a register, as recorded by Jepsen tests. */
export type RegisterAction =
  /** `value` is undefined if the result is unknown. */
  | { readonly f: 'read'; readonly value: RegisterValue | undefined }
  | { readonly f: 'write'; readonly value: RegisterValue }
  /**
   * Writes `to` if the register has the value `from`. `swapped` is undefined if the result is unknown. If it is false,
   * the register had another value, so this is also an observation.
   */
  | {
      readonly f: 'cas';
      readonly from: RegisterValue;
      readonly to: RegisterValue;
      readonly swapped: boolean | undefined;
    };

/** A register with the initial value `nil`. */
export const registerModel: Model<RegisterValue, RegisterAction> = {
  name: 'register',
  initial: 'nil',
  step(state, action) {
    switch (action.f) {
      case 'read':
        return action.value === undefined || action.value === state ? state : undefined;
      case 'write':
        return action.value;
      case 'cas': {
        const swaps = action.from === state;
        if (action.swapped !== undefined && action.swapped !== swaps) return undefined;
        return swaps ? action.to : state;
      }
    }
  },
  isReadOnly: (action) => action.f === 'read' || (action.f === 'cas' && action.swapped === false),
  describe(action) {
    switch (action.f) {
      case 'read':
        return action.value === undefined ? 'read' : `read ${action.value}`;
      case 'write':
        return `write ${action.value}`;
      case 'cas': {
        const outcome = action.swapped === undefined ? '' : action.swapped ? ' swapped' : ' refused';
        return `cas ${action.from} ${action.to}${outcome}`;
      }
    }
  },
  describeState: (state) => state,
};

/** Converts an action of a register for `findStaleRead`. */
export function registerEffect(action: RegisterAction): Effect {
  switch (action.f) {
    case 'read':
      return action.value === undefined ? {} : { reads: action.value };
    case 'write':
      return { writes: action.value };
    case 'cas':
      if (action.swapped === false) return {};
      return action.swapped ? { reads: action.from, writes: action.to } : { writes: action.to };
  }
}

/** The actions on one key of a key-value store. */
export type KeyValueAction =
  /** `value` is undefined if the result is unknown. A missing key has an empty value. */
  | { readonly f: 'get'; readonly value: string | undefined }
  | { readonly f: 'put'; readonly value: string }
  /** Appends `value` to the value of the key. */
  | { readonly f: 'append'; readonly value: string };

/** The value of a key. null represents any value that no future read returns. Appending to it gives null again. */
export type KeyValueState = string | null;

/** One key of a key-value store, with an empty initial value. The checker handles each key separately. */
export const keyValueModel: Model<KeyValueState, KeyValueAction> = {
  name: 'key-value',
  initial: '',
  step(state, action) {
    switch (action.f) {
      case 'get':
        return action.value === undefined || action.value === state ? state : undefined;
      case 'put':
        return action.value;
      case 'append':
        return state === null ? null : state + action.value;
    }
  },
  isReadOnly: (action) => action.f === 'get',
  /** Until the next put, the value only grows. So a later result starts with the current value. */
  blur(state, observations) {
    if (state === null) return null;
    for (const { value } of observations) if (value?.startsWith(state)) return state;
    return null;
  },
  describe: (action) => (action.value === undefined ? action.f : `${action.f} ${JSON.stringify(action.value)}`),
  describeState: (state) => (state === null ? 'what no later read shows' : JSON.stringify(state)),
};
