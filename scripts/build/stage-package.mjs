// Runs before and after `npm pack`, as the scripts `prepack` and `postpack`. It replaces links to files that are not in the
// tarball, and removes the parts of the manifest that only a clone needs. After packing, it restores these files.
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join, posix, sep } from 'node:path';
import { runNpm } from './run-npm.mjs';

const kept = '.before-pack';

/** Restores what `stage` replaced, also after an interrupted run. */
function restore() {
  if (!existsSync(kept)) return;
  for (const name of readdirSync(kept)) renameSync(join(kept, name), decodeURIComponent(name));
  rmSync(kept, { recursive: true });
}

function stage() {
  mkdirSync(kept);
  const { imports, ...manifest } = JSON.parse(readFileSync('package.json', 'utf8'));
  replaceLinks(['README.md', ...manifest.files]);
  // Only an installation from git needs `prepare`. npm warns about it when it installs the tarball.
  delete manifest.scripts.prepare;
  replace('package.json', `${JSON.stringify(manifest, undefined, 2)}\n`);
}

/** Gives a file another text until `restore`. */
function replace(name, text) {
  renameSync(name, join(kept, encodeURIComponent(name)));
  writeFileSync(name, text);
}

/** In all documents of the tarball, replaces links to files that are not in it with their text. */
function replaceLinks(files) {
  const isPacked = (name) =>
    name === '.' || (existsSync(name) && files.some((one) => `${name}/`.startsWith(`${one}/`)));
  for (const name of [...files, ...globSync('docs/**/*.md').map((one) => one.replaceAll(sep, '/'))]) {
    if (!name.endsWith('.md') || !isPacked(name)) continue;
    const text = readFileSync(name, 'utf8');
    const replaced = text.replace(/\[([^\]]+)\]\((?!https?:|#)([^)\s]+)\)/g, (link, label, target) =>
      isPacked(posix.join(posix.dirname(name), target.split('#')[0])) ? link : label,
    );
    if (replaced !== text) replace(name, replaced);
  }
}

restore();
if (process.argv[2] === 'pre') {
  runNpm('run --silent prepare');
  stage();
}
