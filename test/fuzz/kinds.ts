import type { Kind } from './values.ts';

/** Where an argument stands. */
export interface Place {
  readonly command: string;
  readonly group: string;
  /** The kind of both ends of a range, for commands in which an option decides it. */
  readonly range: 'integer' | 'scoreBound' | 'memberBound';
}

/** The names that definitions give to arguments. The first match counts. */
const names: readonly (readonly [RegExp, Kind])[] = [
  [/^(db|destination-db|index\d)$/, 'database'],
  [/^(seconds|milliseconds|ttl)$/, 'ttl'],
  [/^unix-time-/, 'time'],
  [/^(count|limit|len|num-matches|min-match-len|frequency|entries-added|entries-read|bits|protover)$/, 'count'],
  [/^(index|rank|increment|decrement|numreplicas|version)$/, 'integer'],
  [/^(score|weight)$/, 'float'],
  [/^(id|last-id|max-deleted-id|threshold)$/, 'id'],
  [/^(radius|width|height)$/, 'distance'],
  [/^(group|consumer|library-name)$/, 'name'],
  [/^(min-idle-time|ms)$/, 'idle'],
  [/pattern$/, 'pattern'],
  [/^function-code$/, 'library'],
];

const ownNames = 'offset bit encoding timeout longitude latitude cursor type script function'.split(' ');

/** The kind of an argument that is no key. One with an unknown name is a text, and gets the boundary values of all kinds. */
export function kindOf(name: string, { command, group, range }: Place): Kind {
  if (/^(min|max|start|stop|end)$/.test(name)) {
    if (group === 'stream') return 'idBound';
    if (/lex/.test(command)) return 'memberBound';
    if (/score|zcount/.test(command)) return 'scoreBound';
    return /^zrange(store)?$/.test(command) ? range : 'integer';
  }
  if (name === 'increment' && (group === 'sorted-set' || /float/.test(command))) return 'float';
  if (name === 'value' && group === 'bitmap') return command === 'setbit' ? 'bit' : 'integer';
  if (name === 'index' && command === 'select') return 'database';
  if (name === 'milliseconds' && group === 'stream') return 'timeout';
  return ownNames.includes(name) ? (name as Kind) : (names.find(([pattern]) => pattern.test(name))?.[1] ?? 'text');
}
