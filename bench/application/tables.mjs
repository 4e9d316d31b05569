// The tables of `application.mjs`, and their places in the manual.
import { readFileSync, writeFileSync } from 'node:fs';
import { median } from '../cluster.mjs';

const lossColumn = 'a power failure loses';
const tables = [
  ['page', 'add a job', 'run a job', 'per job, 20 concurrently', lossColumn],
  ['`GET`', 'with `accelerate`', '`SET`', 'add the first 200 jobs'],
];
const pages = ['performance.md', 'development/benchmarks.md'].map(
  (name) => new URL(`../../docs/${name}`, import.meta.url),
);

/** Prints both tables. With `writes`, it also replaces them in the manual. */
export function report(rows, writes) {
  const line = (cells) => `| ${cells.join(' | ')} |\n`;
  const texts = tables.map((columns) => {
    const body = rows.map((row) => line([row.title, ...columns.map((column) => cellOf(row, column))]));
    return `${line(['Time in µs', ...columns])}|${'---|'.repeat(columns.length + 1)}\n${body.join('')}`;
  });
  console.log(texts.join('\n'));
  if (!writes) return;
  for (const [at, page] of pages.entries())
    writeFileSync(page, readFileSync(page, 'utf8').replace(/^\| Time in µs.*\n(\|.*\n)*/m, texts[at]));
}

/** Two digits, because runs differ by more than the third. */
function cellOf({ samples, loses }, column) {
  if (column === lossColumn) return loses;
  return median(samples[column])?.toLocaleString('en-US', { maximumSignificantDigits: 2 }) ?? '';
}
