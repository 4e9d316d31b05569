// Runs Vendure, n8n and RQ under `dcache run`, and the commands of deploy/*/web-worker.yaml, through kills and deployments. The
// arguments select some of them. Needs Linux, root, and Debian's postgresql and python3-rq.
// The applications take some GB. APPLICATIONS_DIR names a folder in which they stay for the next run.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const packages = {
  vendure: ['@vendure/core@3.7.3', '@vendure/job-queue-plugin@3.7.3', 'bullmq@5', 'pg@8'],
  n8n: ['n8n@2.41.1'],
  rq: [],
  containers: ['bullmq@5'],
};
const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(packages);
const folder = process.env.APPLICATIONS_DIR ?? mkdtempSync(join(tmpdir(), 'dcache-applications-'));
if (!process.env.APPLICATIONS_DIR) process.on('exit', () => rmSync(folder, { recursive: true, force: true }));

for (const name of names) {
  if (!packages[name]) throw new Error(`${name} is unknown; there are ${Object.keys(packages).join(', ')}`);
  const cwd = join(folder, name);
  mkdirSync(cwd, { recursive: true });
  if (packages[name].length > 0 && !existsSync(join(cwd, 'package-lock.json'))) {
    writeFileSync(join(cwd, 'package.json'), '{ "private": true }');
    const install = ['install', '--ignore-scripts', '--no-audit', '--no-fund', ...packages[name]];
    execFileSync('npm', install, { cwd, stdio: 'inherit' });
  }
  // The applications reach no network, and none of their processes outlives the test.
  const isolated = [
    '--net',
    '--pid',
    '--mount-proc',
    '--kill-child',
    'sh',
    '-c',
    'ip link set lo up && "$@"; exit $?',
    'sh',
  ];
  const file = fileURLToPath(new URL(`../../test/programs/applications/${name}.mjs`, import.meta.url));
  const { status } = spawnSync('unshare', [...isolated, process.execPath, file], {
    cwd,
    env: { PATH: process.env.PATH },
    stdio: 'inherit',
  });
  console.log(`${name}: ${status === 0 ? 'passed' : 'FAILED'}`);
  if (status !== 0) process.exitCode = 1;
}
