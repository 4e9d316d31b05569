// Creates a temporary folder with dcache installed as users install it, and with the libraries to test it with. Those
// libraries are large, so they are not dependencies of the workspace.
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { transformSync } from 'esbuild';
import { copyWorkspace } from '#testing';
import { npmInstall } from './npm-install.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');

/** Pins the libraries and their dependencies, so that a new release of one cannot fail an unrelated change. */
const publishedBefore = '2026-12-27';

const helperText = (name) =>
  transformSync(readFileSync(join(root, 'src/testing', name), 'utf8'), { loader: 'ts' }).code;
/** `freePort` of `#testing` for an installed folder, so that all tests share their reservations. */
export const freePortFiles = {
  'free-port.mjs': helperText('free-port.ts').replace('./reserved-ports.ts', './reserved-ports.mjs'),
  'reserved-ports.mjs': helperText('reserved-ports.ts'),
};

const kept = process.env.INTEROP_KEEP;
/** With --install, the script only creates the folder. After that, it runs without a registry. */
export const isInstallOnly = process.argv.includes('--install');

/**
 * Creates the folder with `files` (name -> text) and installs `packages` from the registry. Returns its path. The
 * folder is removed at exit. If `INTEROP_KEEP` names a folder, it is created there, kept, and used again; `--install`
 * updates it. With `base`, a folder from an earlier call, `packages` are added to a copy of it.
 */
export function installPacked(name, files, packages, base) {
  const folder = kept === undefined ? mkdtempSync(join(tmpdir(), `bcache-${name}-`)) : resolve(kept, name);
  if (kept === undefined) process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  writeFiles(folder, files);
  if (existsSync(join(folder, 'node_modules')) && !isInstallOnly) return folder;
  // The install scripts would build things that these tests do not need.
  const flags = ['--ignore-scripts', '--legacy-peer-deps', '--prefer-offline'];
  if (base) cpSync(base, folder, { recursive: true, verbatimSymlinks: true });
  npmInstall([...flags, `--before=${publishedBefore}`, ...packages, ...(base ? [] : [pack(folder)])], folder);
  return folder;
}

/** Packs dcache for a folder. Returns the path of the tarball. */
export function pack(folder) {
  const { PACKED_WORKSPACE: shared } = process.env;
  if (shared !== undefined) return tarballIn(shared);
  const copy = mkdtempSync(join(tmpdir(), 'dcache-workspace-'));
  try {
    packWorkspace(copy);
    const tarball = tarballIn(copy);
    cpSync(tarball, join(folder, basename(tarball)));
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
  return tarballIn(folder);
}

/**
 * Copies the built workspace to an empty folder, and packs dcache there as `npm pack` does. The folder then contains the
 * tarball and `lib/`.
 */
export function packWorkspace(copy) {
  copyWorkspace(root, copy);
  run('npm', ['pack', '--silent'], copy);
}

function tarballIn(folder) {
  return join(
    folder,
    readdirSync(folder).find((file) => file.endsWith('.tgz')),
  );
}

/** Writes files (name -> text) to a folder. */
export function writeFiles(folder, files) {
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), text);
  }
}

/** Runs a command until it ends. If it fails, the error contains its output. */
export function run(command, args, cwd, env = {}) {
  const { status, stdout, stderr } = spawnSync(command, args, {
    cwd,
    env: { ...process.env, ...env },
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} exited with ${status}: ${stdout}${stderr}`);
  return stdout;
}
