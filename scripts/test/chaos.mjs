// Runs a cluster of real processes while faults happen: `npm run chaos -- --minutes 2 --mode memory|durable --seed N`.
// The code is in test/chaos.
//
// The run has its own network, process and mount namespaces. It can cut links and fill disks there, cannot reach
// anything else, and all its processes end with it. This needs Linux with user namespaces, `unshare` and `ip`, but no
// root rights. Exits with 2 where that is missing.
import { spawn, spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const main = join(dirname(fileURLToPath(import.meta.url)), '../../test/chaos/main.ts');
const own = ['--user', '--map-root-user', '--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];

const needed = 'ip link add hub type bridge && ip link add one type veth peer name other && mount -t tmpfs none /mnt';
const tried = spawnSync('unshare', [...own, 'sh', '-c', needed], { encoding: 'utf8' });
if (tried.status !== 0) {
  const why = tried.error?.message ?? tried.stderr.trim();
  console.error(
    `chaos needs Linux with user namespaces, bridges and tmpfs, unshare (util-linux) and ip (iproute2): ${why}`,
  );
  process.exit(2);
}
const args = [...own, process.execPath, '--enable-source-maps', main, ...process.argv.slice(2)];
const child = spawn('unshare', args, { stdio: 'inherit' });
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => child.kill('SIGKILL'));
child.on('exit', (code) => process.exit(code ?? 1));
