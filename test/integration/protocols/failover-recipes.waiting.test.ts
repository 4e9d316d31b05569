/** The manual's recipes for stock clients, with one frozen node. `npm run bench -- one-bad-node` measures more faults. */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { eventually, freePort, temporaryDirectory } from '#testing';
import { proxyArguments } from '../support/failover-recipes.ts';
import { Cluster, http } from '../support/harness.ts';

const programs = ['haproxy', 'nginx'] as const;
const skip = programs.some((program) => spawnSync(program, ['-v']).error) && 'a proxy is not installed';

test("the proxy recipes retry on another node, keep a client's key, and do not end a watch", { skip }, async (t) => {
  const cluster = await Cluster.start(3);
  t.after(() => cluster.destroy());
  const directory = temporaryDirectory('dcache-recipes-');
  const addresses = cluster.nodes.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`);
  const ports: number[] = [];
  for (const program of programs) {
    const port = await freePort();
    const proxy = spawn(program, proxyArguments(program, directory, port, addresses), { stdio: 'inherit' });
    t.after(() => proxy.kill('SIGKILL'));
    await eventually(`${program} serves`, async () => (await http(port, 'GET', '/-/ready')).status === 200);
    ports.push(port);
  }
  const increment = (port: number, key: string, headers = {}): Promise<string> =>
    eventually('a write succeeds', async () => {
      const response = await fetch(`http://127.0.0.1:${port}/${key}?add=1`, { method: 'POST', headers });
      return response.ok && response.text();
    });

  const checkProxy = async (port: number): Promise<void> => {
    const ownKey = { 'idempotency-key': `own-${port}` };
    assert.deepEqual([await increment(port, `${port}`, ownKey), await increment(port, `${port}`, ownKey)], ['1', '1']);
    // The second progress report follows two seconds of silence.
    const watch = (await fetch(`http://127.0.0.1:${port}/-/watch?prefix=quiet`)).body!.getReader();
    for (let left = 3; left > 0; left--) assert.equal((await watch.read()).done, false);
    await watch.cancel();
  };
  await Promise.all(ports.map(checkProxy));

  const [frozen] = await cluster.followers();
  frozen!.signal('SIGSTOP');
  // On a slow machine, all attempts can time out. Their outcome is then unknown, but never a second increment.
  const incrementOnce = async (port: number, at: number): Promise<boolean> => {
    const { status, text } = await http(port, 'POST', `/${port}:${at}?add=1`);
    assert.ok(status === 200 ? text === '1' : status >= 502, `${status} ${text}`);
    return status === 200;
  };
  let count = 0;
  for (const port of ports)
    await eventually('a write for each node succeeds', async () =>
      (await Promise.all(addresses.map(() => incrementOnce(port, count++)))).every(Boolean),
    );

  // A request that could not be sent goes to the next node, even where the proxies repeat nothing else.
  await frozen!.kill();
  for (const port of ports)
    await eventually('every request under /-/ finds a node', async () => {
      const statuses = [];
      for (let left = 6; left > 0; left--) statuses.push((await http(port, 'GET', '/-/live')).status);
      return statuses.every((status) => status === 200);
    });
});
