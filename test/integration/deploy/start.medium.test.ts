import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { eventually, onlyOnLinux } from '#testing';
import { http, run } from '../support/harness.ts';
import { freeTriple, start } from './start-script.ts';

test('npm start starts three nodes, prints examples that work, and Ctrl-C leaves no processes and files', {
  skip: onlyOnLinux,
}, async () => {
  const rpcPort = await freeTriple();
  const serfPort = await freeTriple(rpcPort);
  const { child, output, exit } = start(rpcPort, serfPort);
  try {
    await eventually('the cluster is announced', () => output().includes('Press Ctrl-C to stop'));
    const roles = [...output().matchAll(/node\d {2}http:\/\/127\.0\.0\.1:(\d+) {2}(leader|follower) +pid (\d+)/g)];
    assert.deepEqual(
      roles.map(([, port]) => Number(port)),
      [rpcPort, rpcPort + 1, rpcPort + 2],
    );
    assert.equal(roles.filter(([, , role]) => role === 'leader').length, 1);
    const lines = output()
      .split('\n')
      .map((line) => line.trim())
      .filter((line) => /^(curl|kill|node) /.test(line));
    const [post, get, kill, again, list] = lines as [string, string, string, string, string];
    const pids = roles.map(([, , , pid]) => Number(pid));
    assert.equal((await run('sh', ['-c', post])).code, 0);
    assert.equal((await run('sh', ['-c', get])).stdout, 'this is the value');
    assert.equal((await run('sh', ['-c', list])).stdout.split('\n').length, 4);
    assert.ok(pids.includes(Number(/^kill -9 (\d+)$/.exec(kill)?.[1])), kill);
    assert.equal((await run('sh', ['-c', kill])).code, 0);
    assert.equal((await run('sh', ['-c', again])).stdout, 'this is the value', 'nothing is lost with the leader');

    const logs = /^Logs \(deleted on exit\): (.+)$/m.exec(output())?.[1] ?? '';
    assert.ok(existsSync(logs));
    await eventually('two of three are told to go on', () =>
      /^node\d exited; node\d and node\d are still running \(2 of 3 members\)\. Log \(deleted on exit\): /m.test(
        output(),
      ),
    );
    const second = pids.find((pid) => !kill.endsWith(` ${pid}`))!;
    process.kill(second, 'SIGKILL');
    await eventually('one that is left alone is no majority', () =>
      /^node\d exited; node\d is still running \(1 of [23] members\)\. The cluster has lost its quorum/m.test(output()),
    );
    child.kill('SIGINT');
    assert.equal(await exit, 0);
    assert.ok(!existsSync(logs), 'the logs are gone');
    for (const pid of pids) assert.throws(() => process.kill(pid, 0), `process ${pid} is gone`);
    await assert.rejects(http(rpcPort, 'GET', '/hello'));
  } finally {
    child.kill('SIGINT');
    await exit;
  }
});

test('if a port is in use, npm start names it and starts nothing', async () => {
  const rpcPort = await freeTriple();
  const serfPort = await freeTriple(rpcPort);
  const blocker = createServer();
  await new Promise<void>((resolve) => blocker.listen(rpcPort + 1, '127.0.0.1', resolve));
  const { output, exit } = start(rpcPort, serfPort);
  assert.equal(await exit, 1);
  assert.match(
    output(),
    new RegExp(`^Cannot start: TCP port ${rpcPort + 1} on 127.0.0.1 is in use by another process`),
  );
  blocker.close();
});
