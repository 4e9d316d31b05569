import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { type TestContext, test } from 'node:test';
import { eventually, freePort } from '#testing';
import { clientBin, dcacheBin, http, run } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

/** Starts `dcache` with only these flags and its ports. Returns a request in each protocol. */
async function start(t: TestContext, ...flags: string[]) {
  const port = await freePort();
  const ports = ['--rpc-port', `${port}`, '--serf-addr', `127.0.0.1:${await freePort()}`];
  const child = spawn(process.execPath, [dcacheBin, ...ports, ...flags], { stdio: ['ignore', 'ignore', 'pipe'] });
  t.after(() => child.kill('SIGKILL'));
  let log = '';
  child.stderr.on('data', (text) => {
    log += text;
  });
  await eventually('it has started', () => /"started"|bootstrapped/.test(log));
  const byRedis = async (): Promise<string> => {
    const wire = new RespWire(port);
    return wire.send('SET', 'key', 'value').finally(() => wire.close());
  };
  return {
    log: () => log,
    byHttp: (target = '/key') => http(port, 'PUT', target, { body: 'value' }),
    byGrpc: (timeout = '20s') =>
      run(process.execPath, [clientBin, '--addr', `127.0.0.1:${port}`, '--timeout', timeout, 'set', 'key', 'value']),
    byRedis,
    port,
  };
}

test('without any setting, the command shows how to begin, and starts nothing', async () => {
  const { code, stderr } = await run(process.execPath, [dcacheBin]);
  assert.equal(code, 1);
  assert.match(stderr, /dcache --bootstrap .*\n +dcache dev .*\n +dcache run /);
});

test('if no protocol is named, a node serves all three, and warns once of each TTL without a unit', async (t) => {
  const node = await start(t, '--standalone');
  assert.equal((await node.byGrpc()).code, 0);
  assert.match(await node.byRedis(), /OK/);
  for (const target of ['/key?ttl=60s', '/key?ttl=86400000', '/key?ttl=60000', '/key?ttl=70000'])
    assert.equal((await node.byHttp(target)).status, 200);
  assert.equal((await http(node.port, 'POST', '/key?touch=60')).status, 200);
  await eventually('it warns', () => node.log().includes('parameter touch has no unit, so it means 60 milliseconds'));
  assert.deepEqual(node.log().match(/ttl has no unit, so it means \d+/g), ['ttl has no unit, so it means 60000']);
});

test('a client of a protocol that is switched off learns the flag', async (t) => {
  for (const flags of [['--resp'], ['--redis-port', `${await freePort()}`]]) {
    const node = await start(t, '--standalone', ...flags);
    const { status, text } = await node.byHttp();
    assert.deepEqual([status, text], [501, 'this node does not serve HTTP; start it with --http\n']);
    const { code, stderr } = await node.byGrpc();
    assert.equal(code, 5, 'nothing was done');
    assert.match(stderr, /does not serve gRPC; start it with --grpc; .* \[grpc-disabled\]/);
    assert.match(await node.byRedis(), flags[0] === '--resp' ? /OK/ : /start it with --resp/);
  }
});

test('a node that was never bootstrapped or joined tells that to all its clients', async (t) => {
  const node = await start(t, '--request-timeout', '100ms');
  const advice = /has not joined a cluster; start the first node with --bootstrap, and the others with --join/;
  assert.match((await node.byHttp()).text, advice);
  assert.match(await node.byRedis(), advice);
  const { stderr } = await node.byGrpc('3s');
  assert.match(stderr, advice);
  assert.doesNotMatch(stderr, /majority/);
});
