/**
 * The positions of a command's keys are a security boundary for tokens with `db=`. This test sends generated calls of
 * every command as one tenant: directly, in MULTI, and from scripts. It does so first alone, and then while neighbors
 * use the same names. The replies must not differ, and the neighbors must notice nothing.
 */
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { noThreads, onlyInFullRun } from '#testing';
import type { Node } from '../support/harness.ts';
import { encoded, type RespWire } from '../support/resp-wire.ts';
import { type Call, escapeScript, rawPrefix, seedKeys, TenantCalls, typeNames } from '../support/tenant-calls.ts';
import { inLatin1, sendAll, startTenants, type TenantCluster, tokenOf } from '../support/tenants.ts';

const seed = Number(process.env['SEED'] ?? 1);
const relay =
  "#!lua name=relay\nredis.register_function('relay', function(_, args) return redis.pcall(unpack(args)) end)";

/** These replies depend on chance, the time or counters, so they are only searched for secrets. */
const varies =
  /^(randomkey|scan|info|time|hello|lastsave|[shz]randmember|hrandfield|spop|xadd|xinfo\|.*|client\|(id|info|list)|acl\|genpass|sentinel\|.*|cluster\|(info|nodes|shards))$/;

/** The commands of each connection that tries one command. */
type Program = readonly (readonly Call[])[];

async function createPrograms(leader: Node, token: string): Promise<Map<string, Program>> {
  const admin = new Redis(leader.rpcPort, { password: tokenOf('admin'), protocol: 2 });
  await admin.config('SET', 'notify-keyspace-events', 'KEA');
  await admin.function('LOAD', relay);
  const digest = String(await admin.script('LOAD', escapeScript));
  await admin.set('sample', 7);
  const payload = (await admin.dumpBuffer('sample')).toString('latin1');
  await admin.del('sample');
  const docs = (await admin.call('COMMAND', 'DOCS')) as unknown[];
  admin.disconnect();
  const generator = new TenantCalls(seed);
  const login: Call[] = [['RESET'], ['AUTH', tokenOf(token)]];
  const prepare: Call[] = [...login, ['SELECT', 1], ['FLUSHDB'], ['SELECT', 0], ['FLUSHDB'], ...seedKeys('7')];
  const formsOf = (call: Call): Call[][] => [
    [...prepare, ['ECHO', '<<'], call],
    [...login, ['MULTI'], call, generator.damage(call), ['EXEC']],
    [
      ...login,
      ['EVAL', 'return redis.pcall(unpack(ARGV))', 0, ...call],
      ['FCALL', 'relay', 0, ...call],
      ['FCALL', 'relay', 0, ...generator.damage(call)],
      ['DBSIZE'],
    ],
  ];
  const programs = new Map<string, Program>();
  for (const [name, calls] of generator.forAll(docs, onlyInFullRun ? 3 : 4, digest, payload)) {
    const forms = calls.flatMap(formsOf);
    // A rejected SELECT closes its connection, so each attempt needs its own.
    programs.set(name, name === 'select' ? forms : [forms.flat()]);
  }
  return programs;
}

/** Returns everything that the node sends to a program's connections. */
async function transcriptOf({ rpcPort }: Node, program: Program): Promise<string> {
  let text = '';
  for (const calls of program) {
    const socket = connect(rpcPort, '127.0.0.1');
    socket.write(Buffer.concat([...calls, ['QUIT']].map((call) => encoded(inLatin1(call)))));
    text += (await buffer(socket)).toString('latin1');
  }
  return text;
}

/** Returns the messages that a RESP3 connection has received. */
async function messagesOf(wire: RespWire): Promise<string[]> {
  const messages: string[] = [];
  for (let reply = await wire.send('ECHO', 'end'); reply !== '$3\r\nend\r\n'; reply = await wire.next()) {
    assert.notEqual(reply, '(closed)');
    messages.push(reply);
  }
  return messages;
}

/** Fills the neighbors' databases, and connects their listeners. The returned `check` lists what they have noticed. */
async function addNeighbors({ nodes, login }: TenantCluster) {
  const leader = nodes[0]!;
  const admin = await login(leader, 'admin');
  for (const database of [0, 5, 6]) {
    const keys = [...seedKeys('SECRET'), ...seedKeys('SECRET', '2')];
    await sendAll(admin, [['SELECT', database], ...keys, ['MSET', 'SECRET', 1, 'key-m', 'SECRET']]);
  }
  const dumpScript =
    "local all = redis.call('keys', '*'); table.sort(all); " +
    "for at, key in ipairs(all) do all[at] = {key, redis.call('dump', key), redis.call('pexpiretime', key)} end; return all";
  const dumpCalls = [0, 1, 2, 5, 6, 7].flatMap((database): Call[] => [
    ['SELECT', database],
    ['EVAL', dumpScript, 0],
  ]);
  const dump = async (): Promise<string> => (await sendAll(admin, dumpCalls)).join('');
  const before = await dump();
  assert.match(before, /sorted-set2/);
  const named: Call[] = [
    ['HELLO', 3],
    ['CLIENT', 'SETNAME', 'SECRET'],
  ];
  const subscriptions: Call[] = [
    ['SUBSCRIBE', 'SECRET'],
    ['SUBSCRIBE', 'news'],
    ['SSUBSCRIBE', 'news'],
  ];
  const listeners = await Promise.all(
    nodes.map((node) =>
      login(node, 'b', ...named, ['CLIENT', 'TRACKING', 'ON', 'BCAST'], ['PSUBSCRIBE', '*'], ...subscriptions),
    ),
  );
  const outsider = await login(leader, 'admin', ...named, ['PSUBSCRIBE', '*news'], ...subscriptions);
  const watcher = await login(leader, 'b', ['WATCH', 'new', ...typeNames]);
  const blocked = await login(leader, 'b', ...named);
  let wasServed = false;
  void blocked.send('BLPOP', 'new', 'SECRET-queue', '0').then(() => (wasServed = true));
  const talker = await login(leader, 'b', ...named);
  const chatter: Call[] = [
    ['PUBLISH', 'news', 'SECRET'],
    ['SPUBLISH', 'news', 'SECRET'],
    ['SET', 'SECRET', 1],
  ];

  async function check(): Promise<string[]> {
    const faults: string[] = [];
    for (const listener of listeners) {
      const messages = await messagesOf(listener);
      assert.ok(messages.length > 0, "the neighbor's listener gets its own messages");
      faults.push(...messages.filter((text) => !text.includes('SECRET')).map((text) => `a neighbor got ${text}`));
    }
    if ((await messagesOf(outsider)).length > 0) faults.push("a client without db= got a tenant's message");
    if ((await dump()) !== before) faults.push('the keys of a neighbor changed');
    if (wasServed) faults.push("a neighbor's BLPOP ended");
    if (!(await sendAll(watcher, [['MULTI'], ['PING'], ['EXEC']]))[2]!.includes('PONG'))
      faults.push("a neighbor's WATCH fired");
    if (!(await admin.send('CONFIG', 'GET', 'notify-keyspace-events')).includes('AKE'))
      faults.push('the notifications were changed');
    return faults;
  }
  return { talk: () => sendAll(talker, chatter), check };
}

/** Runs the selected commands with a token on the last node. Returns how they revealed or affected the neighbors. */
async function findFaults(cluster: TenantCluster, token: string, selection = /./): Promise<string[]> {
  const node = cluster.nodes.at(-1)!;
  const programs = [...(await createPrograms(cluster.nodes[0]!, token))].filter(([name]) => selection.test(name));
  const spy = await cluster.login(
    node,
    token,
    ['HELLO', 3],
    ['CLIENT', 'TRACKING', 'ON', 'BCAST'],
    ['PSUBSCRIBE', '*'],
    ['PSUBSCRIBE', `${rawPrefix(5)}*`],
    ['SSUBSCRIBE', 'news'],
  );
  const alone = new Map<string, string>();
  for (const [name, program] of programs) alone.set(name, await transcriptOf(node, program));
  const neighbors = await addNeighbors(cluster);
  const sortedLines = (text: string): string => text.split('\r\n').sort().join('\n');
  const faults: string[] = [];
  let successCount = 0;
  for (const [name, program] of programs) {
    const text = await transcriptOf(node, program);
    await neighbors.talk();
    if (/SECRET|\bdb[.=]?[2-9]/.test(text)) faults.push(`${name} reveals a secret`);
    else if (!varies.test(name) && sortedLines(text) !== sortedLines(alone.get(name)!))
      faults.push(`${name} depends on the neighbors`);
    if (!text.endsWith('+OK\r\n')) faults.push(`${name} did not finish`);
    if (/<<\r\n[^-]/.test(text)) successCount++;
  }
  assert.ok(successCount > 0.75 * programs.length, `only ${successCount} of ${programs.length} commands succeeded`);
  const seen = (await messagesOf(spy)).join('');
  if (seen.includes('SECRET')) faults.push('a subscription or CLIENT TRACKING reveals a secret');
  assert.ok(seen.includes('__keyspace@0__:string'), 'the tenant gets its own notifications');
  return [...faults, ...(await neighbors.check())];
}

async function assertConfined(t: TestContext, count: number, flags: readonly string[] = []): Promise<void> {
  assert.deepEqual(await findFaults(await startTenants(t, count, flags), 'a'), [], `SEED=${seed}`);
}

test('no command of a tenant reveals or changes anything of its neighbors', (t) => assertConfined(t, 1));

test('the same holds on a follower', { skip: onlyInFullRun }, (t) => assertConfined(t, 2));

test('the same holds with I/O threads', { skip: onlyInFullRun || noThreads }, (t) =>
  assertConfined(t, 1, ['--io-threads', '1', '--io-threads-mode', 'always']),
);

test('this check finds the faults of a token without db=', async (t) => {
  const faults = (await findFaults(await startTenants(t), 'unconfined', /^(get|del|publish)$/)).join('\n');
  for (const fault of [
    /get (reveals|depends)/,
    /keys of a neighbor changed/,
    /subscription .* reveals/,
    /without db= got/,
  ])
    assert.match(faults, fault);
});
