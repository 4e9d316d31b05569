/** The debugger for scripts with the real redis-cli, beside that of a real Redis. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually, onlyInFullRun, temporaryDirectory } from '#testing';
import { Node, ofCluster } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';

const script = String.raw`local a = 1
local t = {1, 2.5, 'x\n', {k = true}, 1e20, {}, {[2] = 'é'}} -- é
local function f(x)
  local y = x * 2
  redis.debug('in f', y, t, nil)
  return y
end
redis.call('set', KEYS[1], ARGV[1])
for i = 1, 2 do
  a = a + f(i)
end
redis.breakpoint()
local r = redis.pcall('lpush', KEYS[1], 'x')
local m = redis.call('mget', KEYS[1], 'none')
local long = ('x'):rep(300)
return {a, m}
`;

/** What a person types. Commas separate the lines. */
const sessions: Readonly<Record<string, string>> = {
  steps: Array.from({ length: 21 }, (_, at) => (at % 2 ? 'step' : 'n')).join(),
  lists: 's,l,list 10,l 10 1,l 0 2,l 100,whole,c,c',
  breakpoints: 'b,b 5,b 5,b 99,b x,break 10 14,b -14,b -13,b,l 5 1,c,t,s,s,trace,p,b 0,continue,c',
  variables: 'p,s,s,p,print a,p t,p none,p KEYS,p ARGV,c,s,s,s,p m,p long,m,m 10,p long,maxlen 0,p long,c',
  expressions: `e 1+1,eval return 'a',e x=,e "error('z')",e a,e local q=1,e redis.debug(1),e "table.remove(ARGV)",p ARGV,c,c`,
  commands: 'r set k 1,redis incr k,r lpop k,r nope,r get,r hset h a 1,r hgetall h,r get none,r,what,get k,c,c',
  RESP3:
    'r hset h a 1,r zadd z 1.5 a,r sadd s a,e redis.setresp(3),r hgetall h,r zscore z a,r smembers s,r get none,abort',
  restart: 's,s,restart,p,c,c',
  'commands after the end': 'c,c,get k',
};

describe('the debugger', { ...ofCluster, skip: onlyInFullRun || noRedis }, () => {
  const folder = temporaryDirectory('dcache-debugger-');
  let theirs: RedisEngine;
  let theirPort: number;
  const nodes: Node[] = [];

  function debug(port: number, flags: readonly string[], lines: string, source = script): string {
    const file = join(folder, 'script.lua');
    writeFileSync(file, source);
    const args = ['-p', `${port}`, ...flags, '--eval', file, 'k', ',', 'v'];
    const input = `${lines.replaceAll(',', '\n')}\n`;
    return spawnSync('redis-cli', args, { input, encoding: 'utf8', timeout: 20_000 }).stdout;
  }
  const cli = (port: number, ...args: string[]): string =>
    spawnSync('redis-cli', ['-p', `${port}`, ...args], { encoding: 'utf8' }).stdout.trim();

  async function start(t: TestContext, flags: readonly string[], password = ''): Promise<Node> {
    const node = await Node.create('other', ['--resp', ...flags]);
    t.after(() => node.kill());
    node.start(...(flags.includes('--engine') ? [] : ['--standalone']));
    await eventually('it is ready', () => cli(node.rpcPort, ...(password ? ['-a', password] : []), 'ping') === 'PONG');
    return node;
  }

  before(async () => {
    theirs = await RedisEngine.start(1);
    theirPort = theirs.nodes[0]!.port;
    const node = (await Node.create('n1', ['--resp'])).start('--bootstrap');
    nodes.push(node);
    await eventually('it is ready', async () => (await node.status()).isReady);
  });

  after(async () => {
    theirs.stop();
    for (const node of nodes) await node.kill();
  });

  function assertEqual(flag: string, lines: string, source?: string): void {
    const [ours, expected] = [nodes[0]!.rpcPort, theirPort].map((port) => {
      cli(port, 'flushall');
      // Hints have other words.
      return `${debug(port, [flag], lines, source).replaceAll(/<hint>.*/g, '<hint>')}\n${cli(port, 'get', 'k')}`;
    });
    assert.match(expected!, /Lua debugging session started/);
    assert.equal(ours, expected);
  }

  for (const flag of ['--ldb', '--ldb-sync-mode'])
    for (const [what, lines] of Object.entries(sessions))
      test(`${flag} shows and writes the same as with Redis: ${what}`, () => assertEqual(flag, lines));

  for (const source of ['return (', "local a = 1\r\n\nerror('x')", "#!lua flags=no-writes\nredis.call('del', 'k')", ''])
    test(`the script ${JSON.stringify(source)} ends as with Redis`, () => assertEqual('--ldb', 'w,s,s', source));

  test('help names every command', () => {
    const text = debug(nodes[0]!.rpcPort, ['--ldb'], 'help');
    for (const name of 'step continue list whole print break trace eval redis maxlen abort'.split(' '))
      assert.match(text, new RegExp(`(^|m)${name}[, ]`, 'm'));
  });

  test('a token that may only read debugs only scripts that cannot write', async (t) => {
    const reader = 'r'.repeat(16);
    writeFileSync(join(folder, 'tokens'), `${'w1'.repeat(8)}\nread ${reader}\n`);
    const { rpcPort } = await start(t, ['--auth-token-file', join(folder, 'tokens')], reader);
    assert.match(debug(rpcPort, ['-a', reader, '--ldb-sync-mode'], 'c,c'), /NOPERM/);
    const client = new Redis({ port: rpcPort, password: reader }).on('error', () => {});
    t.after(() => client.disconnect());
    await client.call('SCRIPT', 'DEBUG', 'SYNC');
    await client.call('EVAL_RO', 'return 1', 0);
    assert.match(String(await client.call('redis', 'set', 'k', 'v')), /Write commands are not allowed/);
  });

  test('all sessions together stay within --client-memory, and return it at their end', async (t) => {
    const { rpcPort } = await start(t, ['--client-memory', '16MiB']);
    const clients: Redis[] = [];
    t.after(() => {
      for (const client of clients) client.disconnect();
    });
    const holds = async (): Promise<boolean> => {
      const client = new Redis(rpcPort, { retryStrategy: () => null }).on('error', () => {});
      clients.push(client);
      await client.call('SCRIPT', 'DEBUG', 'YES');
      await client.call('EVAL', 'return 1', 0);
      const read = client.call('redis', 'setrange', 'k', 1, 'x'.repeat(500_000));
      const [lines] = await Promise.allSettled([read, client.call('help')]);
      return lines.status === 'fulfilled' && !String(lines.value).includes('<endsession>');
    };
    while (await holds()) assert.ok(clients.length < 16);
    for (const client of clients) client.disconnect();
    await eventually('there is memory again', holds);
  });

  test('with an engine, the script does not run', async (t) => {
    const { rpcPort } = await start(t, ['--engine', theirs.url]);
    cli(theirPort, 'flushall');
    assert.match(debug(rpcPort, ['--ldb'], 'c'), /not supported with --engine/);
    assert.equal(cli(theirPort, 'exists', 'k'), '0');
  });
});
