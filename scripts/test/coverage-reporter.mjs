// The `spec` reporter, with a complete coverage table. Node.js omits files that no test has loaded, which overstates the
// total. COVERED_PACKAGES lists the packages, separated by commas.
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Readable } from 'node:stream';
import { spec } from 'node:test/reporters';

// biome-ignore lint/style/noDefaultExport: Node.js uses the default export as the reporter.
export default async function* report(events) {
  yield* Readable.from(events)
    .map((event) => {
      if (event.type === 'test:coverage') addUnloadedFiles(event.data.summary);
      return event;
    })
    .compose(new spec());
}

/** Only the line total includes these files, because their branches and functions are unknown. */
function addUnloadedFiles({ files, totals }) {
  const loaded = new Set(files.map(({ path }) => path));
  for (const path of sourcesWithCode()) {
    if (loaded.has(path)) continue;
    const { length } = readFileSync(path, 'utf8').trimEnd().split('\n');
    const lines = Array.from({ length }, (_, at) => ({ line: at + 1, count: 0 }));
    files.push({ path, lines, coveredLinePercent: 0, coveredBranchPercent: 0, coveredFunctionPercent: 0 });
    totals.totalLineCount += length;
  }
  files.sort((a, b) => a.path.localeCompare(b.path));
  totals.coveredLinePercent = (100 * totals.coveredLineCount) / totals.totalLineCount;
}

/** Omits tests, and files that only declare types. */
function* sourcesWithCode() {
  for (const directory of globSync(process.env.COVERED_PACKAGES.split(',').map((name) => `packages/${name}`)))
    for (const file of globSync('**/*.ts', { cwd: join(directory, 'src') })) {
      if (/\.(test|d)\.ts$/.test(file)) continue;
      const built = readFileSync(join(directory, 'dist', file.replace(/ts$/, 'js')), 'utf8');
      if (built.replace(/\/\*[\s\S]*?\*\/|\/\/.*|export \{\};/g, '').trim()) yield resolve(directory, 'src', file);
    }
}
