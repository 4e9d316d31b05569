import { spend } from '#base';
import { RespError, RespMap, type RespReply } from '#protocol/commands';
import type { Arguments, Entries } from '../command/command.ts';
import { Allowance } from '../node/allowance.ts';
import { keywordOf, parseCount, syntaxError } from '../syntax/arguments.ts';

/**
 * Maximum size of the dynamic programming table: enough for two values of just under 4 KiB. Each cell takes two bytes,
 * and blocks the event loop for a few nanoseconds.
 */
const maxCells = 16_777_216;

/** A run of matching bytes, as an inclusive index range in each value. */
interface Match {
  readonly a: readonly [number, number];
  readonly b: readonly [number, number];
}

interface LcsOptions {
  readonly returnsLength: boolean;
  readonly returnsIndexes: boolean;
  readonly withMatchLength: boolean;
  readonly minMatchLength: number;
}

function parseOptions(args: Arguments): LcsOptions {
  let returnsLength = false;
  let returnsIndexes = false;
  let withMatchLength = false;
  let minMatchLength = 0;
  for (let at = 3; at < args.length; at++) {
    const option = keywordOf(args[at]);
    if (option === 'LEN') returnsLength = true;
    else if (option === 'IDX') returnsIndexes = true;
    else if (option === 'WITHMATCHLEN') withMatchLength = true;
    else if (option === 'MINMATCHLEN' && at + 1 < args.length) minMatchLength = Math.max(0, parseCount(args[++at]));
    else throw syntaxError();
  }
  if (returnsLength && returnsIndexes)
    throw new RespError('ERR If you want both the length and indexes, please just use IDX.');
  return { returnsLength, returnsIndexes, withMatchLength, minMatchLength };
}

/** Builds the dynamic programming table, row by row. Throws a `RespError` if it would be too large. */
function computeLengths(a: Uint8Array, b: Uint8Array): Uint16Array {
  const width = b.length + 1;
  const cellCount = (a.length + 1) * width;
  if (cellCount > maxCells)
    throw new RespError('ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len');
  spend(Uint16Array.BYTES_PER_ELEMENT * cellCount);
  // Charge extra for CPU time, because computing a cell costs more than copying its bytes.
  Allowance.current?.chargeTemporary(16 * cellCount);
  // Cell (i, j) is the subsequence length for the first i bytes of `a` and the first j bytes of `b`.
  const lengths = new Uint16Array(cellCount);
  for (let i = 1; i <= a.length; i++)
    for (let j = 1; j <= b.length; j++)
      lengths[i * width + j] =
        a[i - 1] === b[j - 1]
          ? lengths[(i - 1) * width + j - 1]! + 1
          : Math.max(lengths[(i - 1) * width + j]!, lengths[i * width + j - 1]!);
  return lengths;
}

/** Walks back from the table's last cell to recover the subsequence, merging adjacent bytes into one match. */
function backtrack(a: Uint8Array, b: Uint8Array, lengths: Uint16Array): { subsequence: Uint8Array; matches: Match[] } {
  const width = b.length + 1;
  const total = lengths.at(-1)!;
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
  return { subsequence, matches };
}

/** Implements `LCS key1 key2 [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN]`: the longest common subsequence. */
export function lcs(args: Arguments, { find }: Pick<Entries, 'find'>): RespReply {
  const { returnsLength, returnsIndexes, withMatchLength, minMatchLength } = parseOptions(args);
  const found = [find(args[1]!), find(args[2]!)];
  if (found.some((entry) => entry?.collection))
    throw new RespError('ERR The specified keys must contain string values');
  const [a, b] = found.map((entry) => entry?.value ?? new Uint8Array()) as [Uint8Array, Uint8Array];
  const lengths = computeLengths(a, b);
  const total = lengths.at(-1)!;
  if (returnsLength) return total;
  const { subsequence, matches } = backtrack(a, b, lengths);
  if (!returnsIndexes) return subsequence;
  const matchReplies = matches
    .filter(({ a: [from, to] }) => to - from + 1 >= minMatchLength)
    .map((match) => [match.a, match.b, ...(withMatchLength ? [match.a[1] - match.a[0] + 1] : [])]);
  return new RespMap([
    ['matches', matchReplies],
    ['len', total],
  ]);
}
