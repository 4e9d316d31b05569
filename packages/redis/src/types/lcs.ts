import { spend } from '@dcache/base';
import { RespError, RespMap, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, Entries } from '../command/command.js';
import { Allowance } from '../node/allowance.js';
import { keywordOf, parseCount, syntaxError } from '../syntax/arguments.js';

/**
 * Maximum size of the dynamic programming table: enough for two 4 KiB values. Each cell takes two bytes, and blocks the
 * event loop for a few nanoseconds.
 */
const maxCells = 16_777_216;

/** A run of matching bytes, as an inclusive index range in each value. */
interface Match {
  readonly a: readonly [number, number];
  readonly b: readonly [number, number];
}

/**
 * `LCS key1 key2 [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN]`: the longest common subsequence, by dynamic programming.
 */
export function lcs(args: Arguments, { find }: Pick<Entries, 'find'>): RespReply {
  let returnsLength = false;
  let returnsIndexes = false;
  let withLength = false;
  let minLength = 0;
  for (let at = 3; at < args.length; at++) {
    const option = keywordOf(args[at]);
    if (option === 'LEN') returnsLength = true;
    else if (option === 'IDX') returnsIndexes = true;
    else if (option === 'WITHMATCHLEN') withLength = true;
    else if (option === 'MINMATCHLEN' && at + 1 < args.length) minLength = Math.max(0, parseCount(args[++at]));
    else throw syntaxError();
  }
  if (returnsLength && returnsIndexes)
    throw new RespError('ERR If you want both the length and indexes, please just use IDX.');
  const found = [find(args[1]!), find(args[2]!)];
  if (found.some((entry) => entry?.collection))
    throw new RespError('ERR The specified keys must contain string values');
  const [a, b] = found.map((entry) => entry?.value ?? new Uint8Array()) as [Uint8Array, Uint8Array];
  const width = b.length + 1;
  if ((a.length + 1) * width > maxCells)
    throw new RespError('ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len');
  spend(2 * (a.length + 1) * width);
  // Charge extra for CPU time, because computing a cell costs more than copying its bytes.
  Allowance.current?.copy(16 * (a.length + 1) * width);
  // Cell (i, j) is the subsequence length for the first i bytes of `a` and the first j bytes of `b`.
  const lengths = new Uint16Array((a.length + 1) * width);
  for (let i = 1; i <= a.length; i++)
    for (let j = 1; j <= b.length; j++)
      lengths[i * width + j] =
        a[i - 1] === b[j - 1]
          ? lengths[(i - 1) * width + j - 1]! + 1
          : Math.max(lengths[(i - 1) * width + j]!, lengths[i * width + j - 1]!);
  const total = lengths[a.length * width + b.length]!;
  if (returnsLength) return total;
  // Walk back from the last cell to recover the subsequence, merging adjacent bytes into one match.
  const subsequence = new Uint8Array(total);
  const matches: Match[] = [];
  let i = a.length;
  let j = b.length;
  let remaining = total;
  while (i > 0 && j > 0 && remaining > 0) {
    if (a[i - 1] === b[j - 1]) {
      subsequence[--remaining] = a[i - 1]!;
      i--;
      j--;
      const last = matches.at(-1);
      if (last && last.a[0] === i + 1 && last.b[0] === j + 1)
        matches[matches.length - 1] = { a: [i, last.a[1]], b: [j, last.b[1]] };
      else matches.push({ a: [i, i], b: [j, j] });
    } else if (lengths[(i - 1) * width + j]! > lengths[i * width + j - 1]!) i--;
    else j--;
  }
  if (!returnsIndexes) return subsequence;
  const matchReplies = matches
    .filter(({ a: [from, to] }) => to - from + 1 >= minLength)
    .map((match) => [match.a, match.b, ...(withLength ? [match.a[1] - match.a[0] + 1] : [])]);
  return new RespMap([
    ['matches', matchReplies],
    ['len', total],
  ]);
}
