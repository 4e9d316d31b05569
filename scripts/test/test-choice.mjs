// Finds the tests that an argument of `npm test` means.
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, resolve, sep } from 'node:path';

const suffix = /(?:\.(medium|long|waiting|computing))?\.test\.ts$/;

/** When a test file runs, by its suffix: `fast` without one. CONTRIBUTING.md describes the kinds. */
export function kindOf(file) {
  return suffix.exec(file)?.[1] ?? 'fast';
}

/**
 * Returns the tests for the name of a package or of a folder in it, or for a path. `why` explains a choice that is not obvious. A
 * relative path begins at one of `bases`.
 */
export function testsFor(word, tests, bases) {
  const named = tests.filter(({ name }) => name === word || name.startsWith(word.replace(/\/?$/, '/')));
  if (named.length > 0) return { found: named };
  const path = bases.map((base) => resolve(base, word)).find(existsSync);
  if (path === undefined) return { found: [] };
  if (statSync(path).isDirectory()) return { found: tests.filter(({ source }) => isBelow(source, path)) };
  if (!path.endsWith('.ts')) return { found: [] };
  const own = tests.filter(({ source }) => source === path || source.replace(suffix, '.ts') === path);
  if (own.length > 0 || path.endsWith('.test.ts')) return { found: own };

  const importing = tests.filter(({ source }) => imports(source, path));
  if (importing.length > 0)
    return { found: importing, why: `${word} has no test file; selected the tests that import it` };
  for (let folder = dirname(path); folder !== dirname(folder); folder = dirname(folder)) {
    const near = tests.filter(({ source, kind }) => ['fast', 'medium'].includes(kind) && dirname(source) === folder);
    if (near.length > 0) return { found: near, why: `${word} has no test file; selected the nearest tests` };
  }
  return { found: [] };
}

function isBelow(path, folder) {
  return path === folder || path.startsWith(folder + sep);
}

/** Whether a test imports a file by its relative path. */
function imports(test, path) {
  const specifiers = readFileSync(test, 'utf8').matchAll(/'(\.[^']*\.ts)'/g);
  return specifiers.some(([, name]) => resolve(dirname(test), name) === path);
}
