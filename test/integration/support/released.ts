import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { run } from './harness.ts';

// Released versions have no such scale, and all members of a cluster need the same election timeout.
process.env['RAFT_TEST_TIMEOUT_SCALE'] = '1';

const root = fileURLToPath(new URL('../../..', import.meta.url));

/** The released commits, newest first, with their versions. This version must open the data of all of them. */
export const releasedVersions = {
  '6b2ebfd3a210ec65719bcc84dda3211bdbe0aada': '0.14.0',
  '970327fc65a2c113fd53e4e11cebd86a4c42ac12': '0.13.0',
  '0df8a86238e264d20caa75974df96a373070e144': '0.12.0',
  a0fc924b50128815cd5313b81b79592eb297d74b: '0.11.0',
  fef6031aca0818ee3758a539f29eac2d6c553eee: '0.10.0',
  '2b56dee25875c8e8c5b88fb7c36c4c023bdc7868': '0.9.0',
  ebf14a5684b60f7d161cfc7f430f0f4d7311fa11: '0.8.0',
  '72644e64560346743e08f5acf538c919c4b05282': '0.7.0',
  c53f8faa5c47619829a5c05555cb92df55a94d83: '0.6.0',
  '80e4ae94a01b6708d9e2a490886e8723a9ff8428': '0.5.0',
  '922b91e61b902c39cb2f9a4c83e996c92f3afc77': '0.4.0',
  ea29bfbd386b0fb2fdd9a756b0fd2d1c692e8221: '0.3.0',
  '695c53aa29e57dcd4ce150e86057f1d2df57ffb3': '0.2.0',
  bc238fc21d7feb3025ab0a8928dabe876e12dc0d: '0.1.0',
  '3664d55eddc6188af7d8e5884a4eb9919cff095b': '0.1.0',
  '3dff65445a00fff27eb025cd4c77a11e65010b36': '0.1.0',
} as const;
export type Released = keyof typeof releasedVersions;
export const released = Object.keys(releasedVersions) as [Released, ...Released[]];

/** Returns the reason why the released versions cannot be built here, or false. */
export function whyNotReleased(): string | false {
  if (spawnSync('git', ['--version']).error) return 'git is not on the PATH';
  const missing = released.find(
    (commit) => spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root }).status !== 0,
  );
  return missing === undefined ? false : `the history here does not reach back to ${missing.slice(0, 7)}`;
}

/** The programs and modules of a released version. */
export interface BuiltRelease {
  readonly server: string;
  readonly client: string;
  /** Returns the URL of a module, such as `('protocol', 'index')`, including modules that the release does not export. */
  moduleUrl(layer: string, name: string): string;
}

/** Builds a released version in this directory, with the installed dependencies, so that it needs no registry. */
export function buildReleased(directory: string, commit: string = released[0]): Promise<BuiltRelease> {
  const isOnePackage = spawnSync('git', ['cat-file', '-e', `${commit}:src`], { cwd: root }).status === 0;
  return isOnePackage ? buildOnePackage(directory, commit) : buildWorkspaces(directory, commit);
}

/** Builds 0.14.0 or later with its own scripts. */
async function buildOnePackage(directory: string, commit: string): Promise<BuiltRelease> {
  const place = await extract(directory, commit, ['src', 'scripts/build', 'package.json', 'LICENSE']);
  await symlink(join(root, 'node_modules'), join(place, 'node_modules'));
  // No test needs the type declarations, which take most of a build's time.
  await writeFile(join(place, 'scripts/build/bundle-types.mjs'), 'export function bundleTypes() {}');
  for (const script of ['src/lua/build/main.ts', 'scripts/build/bundle.mjs'])
    await finished(process.execPath, [join(place, script)]);
  return {
    server: join(place, 'lib/dcache-bin.js'),
    client: join(place, 'lib/dcache-client-bin.js'),
    moduleUrl: (layer, name) => pathToFileURL(join(place, 'src', layer, `${name}.ts`)).href,
  };
}

/** Builds a version before 0.14.0. `lua-wasm-bindings` is installed only for the versions before 0.3.0. */
async function buildWorkspaces(folder: string, commit: string): Promise<BuiltRelease> {
  const place = await extract(folder, commit, ['packages', 'package.json', 'tsconfig.base.json']);
  await linkModules(place);
  for (const name of await readdir(join(place, 'packages'))) {
    const source = join(place, 'packages', name);
    if (!(await readdir(source)).includes('src')) continue;
    const files = await readdir(join(source, 'src'), { recursive: true });
    await build({
      entryPoints: files
        .filter((file) => file.endsWith('.ts') && !/\.(test|d)\.ts$/.test(file))
        .map((file) => join(source, 'src', file)),
      outbase: join(source, 'src'),
      outdir: join(source, 'dist'),
      format: 'esm',
      target: 'node26',
    });
  }
  const buildLua = join(place, 'packages/lua/dist/build/main.js');
  if (existsSync(buildLua)) await finished(process.execPath, [buildLua]);
  return {
    server: join(place, 'packages/server/bin/dcache.js'),
    client: join(place, 'packages/client/bin/dcache-client.js'),
    moduleUrl: (layer, name) => pathToFileURL(join(place, 'packages', layer, 'dist', `${name}.js`)).href,
  };
}

/** Builds a commit with its own build scripts and dependencies. Returns the path of its `lib` directory. */
export async function bundleReleased(directory: string, commit: string): Promise<string> {
  const place = await extract(directory, commit, []);
  await finished('npm', ['ci', '--prefix', place]);
  return join(place, 'lib');
}

/** Extracts these paths of a commit, or all of it. Returns the directory. */
async function extract(directory: string, commit: string, paths: readonly string[]): Promise<string> {
  const place = join(directory, commit.slice(0, 8));
  const archive = join(place, 'released.tar');
  await mkdir(place, { recursive: true });
  await finished('git', ['archive', '--output', archive, commit, ...paths]);
  await finished('tar', ['-xf', archive, '-C', place]);
  return place;
}

/** Links the packages of an extracted commit, and the installed dependencies. */
async function linkModules(place: string): Promise<void> {
  const modules = join(place, 'node_modules');
  await mkdir(join(modules, '@dcache'), { recursive: true });
  const own = new Set<string>();
  for (const name of await readdir(join(place, 'packages'))) {
    const source = join(place, 'packages', name);
    const about = JSON.parse(await readFile(join(source, 'package.json'), 'utf8')) as { readonly name: string };
    own.add(about.name);
    await symlink(source, join(modules, about.name));
  }
  for (const name of await readdir(join(root, 'node_modules')))
    if (name !== '@dcache' && !own.has(name)) await symlink(join(root, 'node_modules', name), join(modules, name));
}

async function finished(command: string, args: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await run(command, args, { cwd: root });
  if (code !== 0) throw new Error(`${command} ${args.join(' ')} ended with ${code}: ${stdout}${stderr}`);
}
