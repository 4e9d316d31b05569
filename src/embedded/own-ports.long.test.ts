import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

const isolated = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
const skip = spawnSync('unshare', [...isolated, 'true']).status !== 0 && 'this user cannot create namespaces';

// Linux prefers the odd ports in the lower half of its range, so it would choose the fixed port first.
const starts = {
  'an embedded node': `
    const { embedRedis } = await import('${import.meta.resolve('./index.ts')}');
    await (await embedRedis({ listen: addr, peers: [addr], expect: 1, secret: 'a-secret-of-this-test' })).stop();`,
  'a server': `
    const { Server } = await import('${import.meta.resolve('#server')}');
    const server = new Server({ addr, rpcPort: 0, redisPort: low + 3, bootstrap: true });
    await server.start();
    await server.stop();`,
};

for (const [name, start] of Object.entries(starts))
  test(`${name} does not take its own gossip port when the system chooses another port`, { skip }, () => {
    const source = `
      import { writeFileSync } from 'node:fs';
      for (const low of [40000, 40008, 40016]) {
        writeFileSync('/proc/sys/net/ipv4/ip_local_port_range', low + ' ' + (low + 7));
        const addr = '127.0.0.1:' + (low + 1);
        ${start}
      }`;
    const { status, stderr } = spawnSync('unshare', [
      ...isolated,
      process.execPath,
      '--input-type=module',
      '-e',
      source,
    ]);
    assert.equal(status, 0, String(stderr));
  });
