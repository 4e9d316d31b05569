// Runs before and after `npm pack` in the folder of a package, as its `prepack` and `postpack` script. It prepares the
// folder so that the tarball can be installed on its own: it adds the licence and the workspace packages that it needs,
// replaces links to files that are not in the tarball, and removes source maps and the script `prepare`.
// After packing, it restores the folder.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, posix, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { runNpm } from './run-npm.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');
const folder = process.cwd();
const kept = join(folder, '.before-pack');
const isRoot = folder === root || `${folder}/` === root;

/** Restores what `stage` replaced, also after an interrupted run. */
function restore() {
  if (!existsSync(kept)) return;
  for (const name of ['node_modules', 'LICENSE'])
    if (!isRoot) rmSync(join(folder, name), { recursive: true, force: true });
  for (const name of readdirSync(kept)) {
    const path = join(folder, decodeURIComponent(name));
    rmSync(path, { recursive: true, force: true });
    renameSync(join(kept, name), path);
  }
  rmSync(kept, { recursive: true });
}

function stage() {
  mkdirSync(kept);
  replaceLinks();
  if (isRoot) {
    // Only an installation from git needs `prepare`. npm warns about it when it installs the tarball.
    const manifest = manifestOf(folder);
    delete manifest.scripts.prepare;
    // Yarn 1 warns about workspaces in an installed package.
    delete manifest.workspaces;
    replace('package.json', `${JSON.stringify(manifest, undefined, 2)}\n`);
    return;
  }
  replace('package.json', `${JSON.stringify(packedManifestOf(folder), undefined, 2)}\n`);
  renameSync(join(folder, 'dist'), join(kept, 'dist'));
  copyBuilt(join(kept, 'dist'), join(folder, 'dist'));
  cpSync(join(root, 'LICENSE'), join(folder, 'LICENSE'));
  // This folder exists if the package needs another version of a dependency than other packages.
  const own = join(folder, 'node_modules');
  if (existsSync(own)) renameSync(own, join(kept, 'node_modules'));
  const { bundleDependencies = [], dependencies = {} } = manifestOf(folder);
  for (const name of bundleDependencies) {
    const source = join(root, 'packages', name === 'dcache' ? 'server' : name.replace('@dcache/', ''));
    const target = join(folder, 'node_modules', name);
    mkdirSync(target, { recursive: true });
    copyBuilt(join(source, 'dist'), join(target, 'dist'));
    // Workspace packages that it depends on are installed next to it.
    const { devDependencies, bundleDependencies: _, scripts, ...manifest } = packedManifestOf(source);
    // npm does not install dependencies of bundled packages.
    for (const needed of Object.keys(manifest.dependencies ?? {}))
      if (!(needed in dependencies)) throw new Error(`${name} needs ${needed}: name it among the dependencies too`);
    writeFileSync(join(target, 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`);
  }
}

function manifestOf(path) {
  return JSON.parse(readFileSync(join(path, 'package.json'), 'utf8'));
}

/** The manifest of a workspace package without the exports of its test helpers, which are not packed. */
function packedManifestOf(path) {
  const manifest = manifestOf(path);
  const exports = Object.entries(manifest.exports).filter(([, target]) => !target.default?.startsWith('./test/'));
  return { ...manifest, exports: Object.fromEntries(exports) };
}

/** Copies built files without tests, source maps and references to source maps. */
function copyBuilt(from, to) {
  const { files } = manifestOf(from.startsWith(kept) ? folder : dirname(from));
  const forTests = files.filter((one) => one.startsWith('!dist/')).map((one) => join(from, one.slice('!dist/'.length)));
  const isPacked = (path) => !/\.test\.|\.map$|\.tsbuildinfo$/.test(path) && !forTests.includes(path);
  cpSync(from, to, { recursive: true, filter: isPacked });
  for (const entry of readdirSync(to, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile() || !/\.[jt]s$/.test(entry.name)) continue;
    const path = join(entry.parentPath, entry.name);
    writeFileSync(path, readFileSync(path, 'utf8').replace(/\n\/\/# sourceMappingURL=.*\n?$/, '\n'));
  }
}

/** Gives a file another text until `restore`. */
function replace(name, text) {
  renameSync(join(folder, name), join(kept, encodeURIComponent(name)));
  writeFileSync(join(folder, name), text);
}

/** In all documents of the tarball, replaces links to files that are not in it with their text. */
function replaceLinks() {
  const files = ['README.md', ...manifestOf(folder).files];
  const isPacked = (name) => {
    const isIn = (one) => `${name}/`.startsWith(`${one}/`);
    const isLeftOut = files.some((one) => one.startsWith('!') && isIn(one.slice(1)));
    return name === '.' || (existsSync(join(folder, name)) && files.some(isIn) && !isLeftOut);
  };
  const manual = isRoot ? readdirSync(join(folder, 'docs'), { recursive: true }).map((name) => `docs/${name}`) : [];
  for (const name of [...files, ...manual.map((one) => one.replaceAll(sep, '/'))]) {
    if (!name.endsWith('.md') || !isPacked(name)) continue;
    const text = readFileSync(join(folder, name), 'utf8');
    const replaced = text.replace(/\[([^\]]+)\]\((?!https?:|#)([^)\s]+)\)/g, (link, label, target) =>
      isPacked(posix.join(posix.dirname(name), target.split('#')[0])) ? link : label,
    );
    if (replaced !== text) replace(name, replaced);
  }
}

restore();
if (process.argv[2] === 'pre') {
  // Tests set this variable after they have built the workspace.
  if (process.env.PACK_AS_BUILT === undefined) runNpm(`run --silent ${isRoot ? 'prepare' : 'build'}`);
  stage();
}
