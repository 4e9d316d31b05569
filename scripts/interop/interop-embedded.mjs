// Runs examples/embedded and the tutorial with the installed package, and tests what only the published
// bundles of `dcache/embedded` and `dcache/testing` have. Installs into a temporary folder. Exits with 1 if a test fails.
// --quick leaves out the longest examples.
// With --platform, it runs only test/programs/platform/check.mjs, with the arguments that follow.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { freePortFiles, installPacked, isInstallOnly, run } from './packed.mjs';

const isQuick = process.argv.includes('--quick');
const hasRunners = !isQuick && process.argv[2] !== '--platform';
const packages = [
  ...(hasRunners ? ['jest@30', 'vitest@4'] : []),
  ...['bullmq@6', 'ioredis@6', 'redis@5', 'connect-redis@9', 'express@5', 'express-session@1'],
  ...['socket.io@4', 'socket.io-client@4', '@socket.io/redis-adapter@8', '@sinonjs/fake-timers@14'],
  ...['ioredis5@npm:ioredis@5', 'redis4@npm:redis@4', 'redis6@npm:redis@6', 'keyv@5', '@keyv/redis@5'],
];
const textOf = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
const files = {
  'package.json': '{ "private": true, "type": "module" }',
  'server.mjs': textOf('examples/embedded/server.mjs'),
  'delayed-job.test.mjs': textOf('examples/embedded/delayed-job.test.mjs'),
  'application.test.mjs': textOf('test/programs/embedded-application.test.mjs'),
  'fake-timers.test.mjs': textOf('test/programs/fake-timers/node.test.mjs'),
  'cases.cjs': textOf('test/programs/fake-timers/cases.cjs'),
  'jest.test.cjs': textOf('test/programs/fake-timers/jest.test.cjs'),
  'vitest.test.mjs': textOf('test/programs/fake-timers/vitest.test.mjs'),
  'accelerate.test.mjs': textOf('test/programs/accelerate.test.mjs'),
  'tutorial.test.mjs': textOf('test/programs/tutorial.test.mjs'),
  'getting-started.test.mjs': textOf('test/programs/getting-started.test.mjs'),
  'getting-started.md': textOf('docs/getting-started.md'),
  'aging.test.mjs': textOf('test/programs/aging.test.mjs'),
  'retained-jobs.mjs': textOf('test/programs/retained-jobs.mjs'),
  'production.test.mjs': textOf('test/programs/production.test.mjs'),
  'production.md': textOf('docs/production.md'),
  'shop.mjs': textOf('examples/production/server.mjs'),
  'task.mjs': textOf('examples/production/task.mjs'),
  'signups.mjs': textOf('examples/production/signups.mjs'),
  'signups-redis.mjs': textOf('examples/production/redis.mjs'),
  'mail.mjs': textOf('examples/embedded/mail.mjs'),
  ...freePortFiles,
  'check.mjs': textOf('test/programs/platform/check.mjs'),
  'platform.mjs': textOf('test/programs/platform/platform.mjs'),
  'long-scenarios.mjs': textOf('test/programs/platform/long-scenarios.mjs'),
  'application.mjs': textOf('test/programs/platform/application.mjs'),
  'network.mjs': `export { Network } from ${JSON.stringify(new URL('../../test/chaos/network.ts', import.meta.url))};`,
  'late-dns.cjs': textOf('test/programs/late-dns.cjs'),
  'script.mjs': `import { embedRedis } from 'dcache/embedded';
    import { connect } from 'node:net';
    embedRedis({ dataDir: 'data-' + process.pid, requirePassword: false }).then((redis) => {
      const socket = connect(redis.port, redis.host).once('data', (reply) => {
        console.log(String(reply).trim());
        socket.destroy();
        redis.stop();
      });
      socket.write('EVAL "return redis.call([[incr]], [[n]])" 0\\r\\n');
    });`,
};
const folder = installPacked('embedded', files, packages);
if (isInstallOnly) process.exit();
const ownNetwork = ['--user', '--map-root-user', '--net'];
const checkCommand = (args) =>
  args.includes('--hosts')
    ? ['unshare', [...ownNetwork, process.execPath, 'check.mjs', ...args]]
    : [process.execPath, ['check.mjs', ...args]];
if (process.argv[2] === '--platform') {
  const { status } = spawnSync(...checkCommand(process.argv.slice(3)), {
    cwd: folder,
    stdio: 'inherit',
  });
  process.exit(status ?? 1);
}
// The tests of `src/embedded` cover the subjects of the second list without the example applications.
const tests = [
  'fake-timers',
  'accelerate',
  'delayed-job',
  'getting-started',
  ...(isQuick ? [] : ['tutorial', 'aging', 'production', 'application']),
];
const platformRuns = isQuick
  ? [['deployment']]
  : [[], ['--disks', '--client', 'redis'], ['--disks', '--megabytes', '200', 'deployment', 'old-killed']];
const hasNamespaces = () =>
  spawnSync('unshare', [...ownNetwork, 'ip', 'link', 'add', 'hub', 'type', 'bridge']).status === 0;
if (!isQuick && hasNamespaces()) platformRuns.push(['--hosts', 'partition']);
else if (!isQuick) console.log('the scenario partition needs network namespaces, and does not run');

// Otherwise the tests would report to the test that runs this script.
delete process.env.NODE_TEST_CONTEXT;
try {
  // No file of the package is beside these bundles.
  for (const [format, name] of Object.entries({ esm: 'script.mjs', cjs: 'script.cjs' })) {
    const outfile = join(folder, 'bundled', name);
    buildSync({
      entryPoints: [join(folder, 'script.mjs')],
      bundle: true,
      minify: true,
      platform: 'node',
      format,
      outfile,
    });
    const reply = run(process.execPath, [outfile], join(folder, 'bundled'));
    if (reply !== ':1\n') throw new Error(`the bundle ${name} has answered ${reply}`);
  }
  for (const test of tests)
    console.log(run(process.execPath, ['--test', '--test-timeout=300000', `${test}.test.mjs`], folder));
  if (hasRunners) {
    run('npx', ['jest', '--testMatch', '**/jest.test.cjs'], folder);
    console.log(run('npx', ['vitest', 'run', 'vitest.test.mjs'], folder));
  }
  for (const args of platformRuns) console.log(run(...checkCommand(['--untimed', ...args]), folder));
} catch (error) {
  console.error(error.message);
  process.exit(1);
}
