import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';

/**
 * Compares a table of replies with the table in `file`, or rewrites the file if `UPDATE=1` is set. Each row has a state
 * and one reply for each of `requests`. The file abbreviates each distinct reply to a letter.
 */
export async function checkRecordedReplies(
  file: URL,
  requests: readonly string[],
  rows: readonly (readonly [state: string, replies: Promise<readonly string[]>])[],
): Promise<void> {
  const letters = new Map<string, string>();
  const letterOf = (reply: string): string => letters.getOrInsert(reply, String.fromCharCode(65 + letters.size));
  const lines = [];
  for (const [state, replies] of rows) lines.push(`${(await replies).map(letterOf).join(' ')}  ${state}`);
  const legend = [...letters].map(([reply, letter]) => `${letter}: ${reply}`);
  const text = [`Columns: ${requests.join(', ')}`, '', ...legend, '', ...lines, ''].join('\n');
  if (process.env.UPDATE === '1') writeFileSync(file, text);
  assert.equal(text, readFileSync(file, 'utf8'));
}
