import { type Anchor, isWord, type Pattern, PatternError, parsePattern } from './pattern-syntax.js';

/** Limits for the length of an expression, and for the number of steps that it compiles to. */
const maxExpressionLength = 1024;
const maxSteps = 1000;
/** Repeats of an empty group add no steps, so the work of compiling needs its own limit. */
const maxBuildCalls = 20 * maxSteps;
/** The index of the `match` step in every program. */
const matchStepIndex = 0;
const newline = 10;

/** A step of a compiled expression. `next`, `left` and `right` are the indexes of the steps that can follow. */
type Step =
  | { readonly kind: 'character'; readonly matches: (code: number) => boolean; readonly next: number }
  | { readonly kind: 'anchor'; readonly anchor: Anchor; readonly next: number }
  | { kind: 'fork'; left: number; right: number }
  | { readonly kind: 'match' };

/**
 * Whether the expression matches a part of the value. Supports the syntax of Go (RE2). An invalid expression matches
 * nothing. Any peer can send expressions, so all states are followed at the same time: the cost is at most steps times
 * characters. A backtracking engine could run for years. The re2js library has no step limit, so one expression can
 * take it 200 ms, and it would add 150 KB to every bundle that includes gossip.
 */
export function matchesPattern(expression: string, value: string): boolean {
  try {
    return runProgram(
      compile(expression),
      Array.from(value, (character) => character.codePointAt(0)!),
    );
  } catch (error) {
    if (error instanceof PatternError) return false;
    throw error;
  }
}

interface Program {
  readonly steps: readonly Step[];
  readonly start: number;
}

function compile(expression: string): Program {
  if (expression.length > maxExpressionLength) throw new PatternError('the expression is too long');
  const steps: Step[] = [{ kind: 'match' }];
  const add = (step: Step): number => {
    if (steps.length >= maxSteps) throw new PatternError('the compiled expression is too large');
    steps.push(step);
    return steps.length - 1;
  };
  let buildCallCount = 0;
  /** Creates the steps of `pattern`, which continue at `next`, and returns the index of the first. */
  const build = (pattern: Pattern, next: number): number => {
    if (++buildCallCount > maxBuildCalls) throw new PatternError('the expression has too many repeats');
    switch (pattern.kind) {
      case 'character':
        return add({ kind: 'character', matches: pattern.matches, next });
      case 'anchor':
        return add({ kind: 'anchor', anchor: pattern.anchor, next });
      case 'sequence':
        return pattern.parts.reduceRight((after, part) => build(part, after), next);
      case 'alternation':
        return pattern.choices
          .map((choice) => build(choice, next))
          .reduce((left, right) => add({ kind: 'fork', left, right }));
      case 'repeat': {
        const { part, min, max } = pattern;
        let start = next;
        if (max === Number.POSITIVE_INFINITY) {
          const loop: Step = { kind: 'fork', left: next, right: next };
          start = add(loop);
          loop.left = build(part, start);
        } else for (let i = min; i < max; i++) start = add({ kind: 'fork', left: build(part, start), right: next });
        for (let i = 0; i < min; i++) start = build(part, start);
        return start;
      }
    }
  };
  const start = build(parsePattern(expression), matchStepIndex);
  return { steps, start };
}

function runProgram({ steps, start }: Program, text: readonly number[]): boolean {
  // The last text position at which each step was visited, so that no step is visited twice at one position.
  const lastVisitedAt = new Int32Array(steps.length).fill(-1);
  // The character steps to try at the current text position, and at the next one.
  let current: number[] = [];
  let next: number[] = [];
  const pending: number[] = [];
  /**
   * Follows all steps from `first` that consume no character, and adds the character steps that it reaches to `into`.
   * Returns true if it reaches the `match` step.
   */
  const follow = (first: number, at: number, into: number[]): boolean => {
    pending.push(first);
    for (let index = pending.pop(); index !== undefined; index = pending.pop()) {
      if (lastVisitedAt[index] === at) continue;
      lastVisitedAt[index] = at;
      const step = steps[index]!;
      if (step.kind === 'match') return true;
      if (step.kind === 'character') into.push(index);
      else if (step.kind === 'fork') pending.push(step.right, step.left);
      else if (anchorMatches(step.anchor, text, at)) pending.push(step.next);
    }
    return false;
  };
  for (let at = 0; ; at++) {
    // A match may start at any position.
    if (follow(start, at, current)) return true;
    if (at >= text.length) return false;
    for (const index of current) {
      const step = steps[index]!;
      if (step.kind === 'character' && step.matches(text[at]!) && follow(step.next, at + 1, next)) return true;
    }
    [current, next] = [next, current];
    next.length = 0;
  }
}

function anchorMatches(anchor: Anchor, text: readonly number[], at: number): boolean {
  switch (anchor) {
    case 'text-start':
      return at === 0;
    case 'text-end':
      return at === text.length;
    case 'line-start':
      return at === 0 || text[at - 1] === newline;
    case 'line-end':
      return at === text.length || text[at] === newline;
    case 'word-boundary':
      return isWord(text[at - 1]) !== isWord(text[at]);
    case 'no-word-boundary':
      return isWord(text[at - 1]) === isWord(text[at]);
  }
}
