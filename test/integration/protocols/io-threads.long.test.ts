/** Clusters whose nodes have I/O threads pass the tests of clusters without them. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { eventually, freePort, onlyInFullRun, noThreads as skip, temporaryDirectory } from '#testing';
import { dcacheBin, http } from '../support/harness.ts';

const suites = {
  'gRPC calls': 'protocols/grpc.long',
  'the client of this repository': 'client/client.long',
  'near caches': 'client/near.long',
  watches: 'protocols/watch.long',
  'publish and subscribe': 'redis/pubsub.long',
  'client-side caching': 'redis/tracking.long',
  'rights and tracking of each command': 'redis/redis-keys.long',
  'transactions and scripts': 'redis/resp.long',
  'the same replies as Redis': 'redis/redis-differential.long',
  'the same results on every path': 'redis/redis-paths.long',
  'the debugger for scripts': 'redis/redis-debugger.long',
  'the busiest keys': 'redis/redis-hot-keys.long',
  'certificates and tokens, also replaced ones': 'security/secure.long',
  'clients that send bad input': 'security/bad-input.long',
  'nodes without a vote': ['cluster/voters.waiting', 'without a vote|--voter=false'],
} as const;

/** The gate runs the other suites without threads, and the tests of `server/api/io` compare random requests with and without them. */
const inGate: readonly string[] = ['gRPC calls', 'the same results on every path'];

describe('with two I/O threads in each node', { skip }, () => {
  for (const [name, file] of Object.entries(suites))
    test(name, { skip: !inGate.includes(name) && onlyInFullRun }, async () => {
      const [suite, pattern = '.'] = [file].flat();
      const env: NodeJS.ProcessEnv = { ...process.env, DCACHE_IO_THREADS: '2' };
      // Set by the test runner. With it, the other tests would report to this one.
      delete env['NODE_TEST_CONTEXT'];
      const path = fileURLToPath(new URL(`../${suite}.test.ts`, import.meta.url));
      const child = spawn(process.execPath, ['--test', '--test-reporter=tap', '--test-name-pattern', pattern, path], {
        env,
        stdio: 'pipe',
      });
      let output = '';
      for (const stream of [child.stdout, child.stderr])
        stream.setEncoding('utf8').on('data', (text: string) => {
          output += text;
        });
      const [code] = (await once(child, 'close')) as [number | null];
      assert.equal(code, 0, output);
      assert.match(output, /^# pass [1-9]/m);
    });
});

test('a file of --import runs once, and not in each thread', { skip }, async () => {
  const folder = temporaryDirectory('dcache-import-');
  const [file, log] = [join(folder, 'instrumentation.mjs'), join(folder, 'log')];
  await writeFile(file, `import { appendFileSync } from 'node:fs';\nappendFileSync(${JSON.stringify(log)}, 'run ');\n`);
  const [port, serfPort] = [await freePort(), await freePort()];
  const flag = `--import=${pathToFileURL(file)}`;
  const address = ['--serf-addr', `127.0.0.1:${serfPort}`, '--rpc-port', `${port}`];
  const threads = ['--io-threads', '2', '--io-threads-mode', 'always'];
  const child = spawn(process.execPath, [flag, dcacheBin, '--http', '--bootstrap', ...threads, ...address], {
    env: { ...process.env, NODE_OPTIONS: flag },
    stdio: 'ignore',
  });
  const closed = once(child, 'close');
  try {
    await eventually('the threads answer', async () => (await http(port, 'GET', '/-/ready')).status === 200);
    assert.equal(await readFile(log, 'utf8'), 'run ');
  } finally {
    child.kill('SIGKILL');
    await closed;
  }
});
