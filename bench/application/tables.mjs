// The tables of `application.mjs`, and their places in the manual.
import { readFileSync, writeFileSync } from 'node:fs';
import { median } from '../cluster.mjs';

const lossColumn = 'a power failure loses';
const tables = {
  'README.md': ['page', 'add a job', 'run a job', 'per job, with 20 at once', lossColumn],
  'docs/performance.md': ['`GET`', 'with `accelerate`', '`SET`', 'add the first 200 jobs'],
};

/** Prints both tables. With `writes`, it also replaces them in their files. */
export function report(rows, writes) {
  for (const [file, columns] of Object.entries(tables)) {
    const line = (cells) => `| ${cells.join(' | ')} |\n`;
    const body = rows.map((row) => line([row.title, ...columns.map((column) => cellOf(row, column))]));
    const table = `${line(['µs for each', ...columns])}|${'---|'.repeat(columns.length + 1)}\n${body.join('')}`;
    console.log(table);
    const path = new URL(`../../${file}`, import.meta.url);
    if (writes) writeFileSync(path, readFileSync(path, 'utf8').replace(/^\| µs for each.*\n(\|.*\n)*/m, table));
  }
}

/** Two digits, because runs differ by more than the third. */
function cellOf({ samples, loses }, column) {
  if (column === lossColumn) return loses;
  return median(samples[column])?.toLocaleString('en-US', { maximumSignificantDigits: 2 }) ?? '';
}
