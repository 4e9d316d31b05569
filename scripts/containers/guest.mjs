// A Debian guest in User-mode Linux, with Docker and cgroups of its own, and without a network device.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, openSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { run, writeFiles } from '../interop/packed.mjs';

const timeoutMs = 2 * 3_600_000;

const buildBase = `
docker container prune -f > /dev/null
docker image prune -f > /dev/null
docker image inspect base > /dev/null 2>&1 || docker import base.tar base
docker build -q -t node:26-slim stand-in
# Each page of a process can take one of the 65,530 mappings that the host allows. Swap keeps npm below that.
[ -e /swap ] || { fallocate -l 2G /swap && chmod 600 /swap && mkswap /swap; }
swapon /swap
export BUILD_FLAGS='--memory 200m --memory-swap -1'
`;

/** Runs Node.js in the guest, in the directory `share` of `work`. Returns its exit code. */
export async function runInGuest(work, args, buildsImages) {
  const share = join(work, 'share');
  if (process.getuid?.() !== 0 || !existsSync('/usr/lib/uml/modules'))
    throw new Error('without a Docker engine, this needs root and the Debian packages debootstrap and user-mode-linux');
  if (!existsSync(join(work, 'disk.img'))) {
    run('unshare', ['--mount', fileURLToPath(new URL('./make-guest.sh', import.meta.url)), process.execPath], work);
    renameSync(join(work, 'base.tar'), join(share, 'base.tar'));
  }
  if (buildsImages) prepareStandIn(work, share);
  // BuildKit would download the frontend that the line "# syntax" names.
  const job = `set -e\ncd /share\nexport IN_GUEST=1 DOCKER_BUILDKIT=0\n${buildsImages ? buildBase : ''}node ${args.join(' ')}\n`;
  writeFiles(share, { 'job.sh': job, 'job.log': '', 'job.status': '' });

  const kernel = [
    'linux.uml',
    'mem=3072M',
    `uml_dir=${work}`,
    'ubda=disk.img',
    'root=/dev/ubda',
    'rw',
    `hostfs=${share}`,
  ];
  const output = openSync(join(work, 'console.log'), 'w');
  // The kernel signals its whole process group when it ends.
  const guest = spawn('unshare', ['--net', ...kernel, 'con=null', 'con0=null,fd:1', 'ssl=null'], {
    cwd: work,
    env: { ...process.env, TMPDIR: '/dev/shm' },
    stdio: ['ignore', output, output],
    detached: true,
    timeout: timeoutMs,
  });
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => guest.kill());
  spawn('tail', ['-f', `--pid=${guest.pid}`, join(share, 'job.log')], { stdio: 'inherit' });
  await once(guest, 'exit');
  const status = readFileSync(join(share, 'job.status'), 'utf8');
  if (status === '')
    throw new Error(`the guest has ended early:\n${readFileSync(join(work, 'console.log'), 'utf8').slice(-2_000)}`);
  return Number(status);
}

/** The stand-in for the base image has all packages of both builds in npm's cache. */
function prepareStandIn(work, share) {
  const home = join(work, 'home');
  const registry = run('npm', ['config', 'get', 'registry'], work).trim();
  writeFiles(home, { '.npmrc': `offline=true\naudit=false\nupdate-notifier=false\nregistry=${registry}\n` });
  writeFiles(share, { 'stand-in/Dockerfile': 'FROM base\nADD home.tar /root/\n' });
  for (const name of ['source', 'shop']) {
    run('npm', ['ci', '--ignore-scripts', '--no-audit', '--cache', join(home, '.npm')], join(share, name));
    rmSync(join(share, name, 'node_modules'), { recursive: true });
  }
  run('tar', ['-C', home, '-cf', 'stand-in/home.tar', '.'], share);
}
