// Checks this commit and prepares its release in the folder release: the tarball, the Helm chart, the notes and their checksums.
// Then it creates the tag, and any missing tags of earlier releases.
// It publishes and pushes nothing. HELM names the program of Helm.
// Options: --dry-run creates no tag. --skip-tests is for a commit that has passed `npm run test:full`.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { runNpm } from './run-npm.mjs';

process.chdir(fileURLToPath(new URL('../..', import.meta.url)));
const helm = process.env.HELM || 'helm';
const chart = 'deploy/helm/dcache';
const read = (file) => readFileSync(file, 'utf8');
const { version } = JSON.parse(read('package.json'));
const tag = `v${version}`;

const flags = process.argv.slice(2);
const unknown = flags.find((flag) => !['--dry-run', '--skip-tests'].includes(flag));
if (unknown) fail(`unknown option ${unknown}; usage: npm run release -- [--dry-run] [--skip-tests]`);

const [, heading, notes = ''] = /^## (.*)\n([\s\S]*?)(?=^## |(?![\s\S]))/m.exec(read('CHANGELOG.md')) ?? [];
const faults = [...gitFaults(), ...versionFaults()];
if (heading !== version || notes.trim() === '') faults.push(`CHANGELOG.md must begin with a section "## ${version}"`);
if (spawnSync(helm, ['version']).status !== 0) faults.push('cannot run Helm; install it, or set HELM to its path');
if (faults.length > 0) fail(faults.join('\nrelease: '));

run(process.execPath, 'scripts/build/manifests.mjs', '--check');
run(helm, 'lint', '--strict', chart);
if (!flags.includes('--skip-tests')) runNpm('run test:full');

rmSync('release', { recursive: true, force: true });
mkdirSync('release');
runNpm('pack --silent --pack-destination release');
// The chart has the same file name as the tarball.
run(helm, 'package', chart, '--destination', 'release/chart');
writeFileSync('release/notes.md', `${notes.trim()}\n`);
const files = [`dcache-${version}.tgz`, `chart/dcache-${version}.tgz`, 'notes.md'];
const sumOf = (file) =>
  createHash('sha256')
    .update(readFileSync(`release/${file}`))
    .digest('hex');
const sums = files.map((file) => `${sumOf(file)}  ${file}\n`).join('');
writeFileSync('release/SHA256SUMS', sums);

const later = gitFaults();
if (later.length > 0) fail(later.join('\nrelease: '));
if (!flags.includes('--dry-run')) {
  run('git', 'tag', '--annotate', tag, '--message', `dcache ${version}\n\n${sums}`);
  await tagEarlierReleases();
}
console.log(`
The release directory contains ${files.join(', ')} and SHA256SUMS.
${flags.includes('--dry-run') ? 'No tag was created' : `The tag ${tag} was created`}, and nothing was published. To publish:

  git push --follow-tags REMOTE
  npm publish ./release/${files[0]}
  helm push release/${files[1]} oci://REGISTRY
  docker build -t REGISTRY/dcache:${version} . && docker push REGISTRY/dcache:${version}`);

/** If several commits have the same version, the last one gets the tag. A shallow clone may not have the commits. */
async function tagEarlierReleases() {
  const { releasedVersions } = await import('../../test/integration/support/released.ts');
  const exists = (name) => spawnSync('git', ['cat-file', '-e', name]).status === 0;
  for (const [commit, earlier] of Object.entries(releasedVersions))
    if (exists(commit) && !exists(`refs/tags/v${earlier}`))
      run('git', 'tag', '--annotate', `v${earlier}`, commit, '--message', `dcache ${earlier}`);
}

function gitFaults() {
  const git = (...args) => spawnSync('git', args, { encoding: 'utf8' });
  const { status, stdout: changes } = git('status', '--porcelain');
  if (status !== 0) return ['this directory is not a Git checkout'];
  return [
    ...(changes === '' ? [] : [`the working tree has uncommitted changes:\n${changes.trimEnd()}`]),
    ...(git('tag', '--list', tag).stdout === '' ? [] : [`tag ${tag} already exists; increase the version number`]),
  ];
}

/** Each pattern finds the places where a file names the version. */
function versionFaults() {
  const ofImage = /\bdcache[:-](\d+\.\d+\.\d+(?:-[a-z]+\.\d+)?)/g;
  const places = [
    ['package-lock.json', /"name": "dcache",\s+"version": "([^"]*)"/g],
    [`${chart}/Chart.yaml`, /^(?:version|appVersion): (.*)$/gm],
    ['docs/helm.md', /name: dcache\s+version: (.*)/g],
    ...['README.md', 'Dockerfile', 'deploy/compose/compose.yaml', 'docs/helm.md'].map((file) => [file, ofImage]),
  ];
  return places.flatMap(([file, pattern]) => {
    const other = [...read(file).matchAll(pattern)].find(([, found]) => found !== version);
    return other ? [`${file} has version ${other[1]}, expected ${version}`] : [];
  });
}

function run(command, ...args) {
  if (spawnSync(command, args, { stdio: 'inherit' }).status !== 0) fail(`${command} ${args.join(' ')} failed`);
}

function fail(message) {
  console.error(`release: ${message}`);
  process.exit(1);
}
