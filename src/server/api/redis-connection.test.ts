import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DcacheError, ReplyType } from '#protocol';
import { ServingMonitor } from '#protocol/commands';
import type { FindView } from '#state';
import { HandClock, passUntil, turn, until } from '#testing';
import { visit } from '../test/redis-visit.ts';
import { ClientResources } from './client-resources.ts';

/** The replies of Redis 7.0.15 after CLIENT REPLY. */
for (const [commands, reply] of [
  ['CLIENT REPLY SKIP|PING one|PING two', '$3\r\ntwo\r\n'],
  ['CLIENT REPLY SKIP|CLIENT REPLY SKIP|PING one|PING two', '$3\r\ntwo\r\n'],
  ['CLIENT REPLY OFF|PING one|CLIENT REPLY ON|PING two', '+OK\r\n$3\r\ntwo\r\n'],
  ['CLIENT REPLY OFF|CLIENT REPLY SKIP|PING one|PING two', ''],
  ['CLIENT REPLY OFF|SUBSCRIBE x', '*3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n'],
] as const)
  test(`${commands.replaceAll('|', ', ')} has the replies of Redis`, async () => {
    const one = visit();
    await one.tell(`${commands.split('|').join('\r\n')}\r\n`);
    assert.equal(one.said, reply);
  });

test('a transaction that arrives as a whole gets all its replies at once, and other replies do not wait for it', async () => {
  const one = visit();
  const transaction = 'MULTI\r\nSET a 1\r\nSET b 2\r\nEXEC\r\n';
  const queued = '+OK\r\n+QUEUED\r\n+QUEUED\r\n';
  await one.tell(transaction);
  assert.equal(one.said, '');
  await one.answer();
  const replies = `${queued}*2\r\n+OK\r\n+OK\r\n`;
  assert.equal(one.said, replies);
  await one.tell(`PING\r\n${transaction}`);
  assert.equal(one.said, `${replies}+PONG\r\n`);
  await one.answer();
  assert.equal(one.said, `${replies}+PONG\r\n${replies}`);
});

test('a change of the protocol does not affect the replies to earlier commands', async () => {
  const one = visit();
  await one.tell('HELLO 3\r\nUNSUBSCRIBE\r\nRESET\r\nUNSUBSCRIBE\r\n');
  const replies = ['>3\r\n$11\r\nunsubscribe\r\n_\r\n:0', '+RESET', '*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0', ''];
  assert.ok(one.said.startsWith('%') && one.said.endsWith(replies.join('\r\n')), one.said);
});

const setCommand = (value: string): string => `*3\r\n$3\r\nSET\r\n$1\r\na\r\n$${value.length}\r\n${value}\r\n`;

test('messages and replies after a SET that still runs wait for its reply', async () => {
  const one = visit();
  await one.tell(setCommand('x'));
  one.connection.client.push('message');
  await one.tell('PING\r\n');
  assert.equal(one.said, '');
  await one.answer();
  assert.equal(one.said, '+OK\r\n$7\r\nmessage\r\n+PONG\r\n');
});

test('the writes that arrive while a batch is on its way become the next batch', async () => {
  const one = visit();
  await one.tell(setCommand('x'));
  await one.tell(setCommand('y') + setCommand('z'));
  assert.deepEqual(one.written, ['x']);
  while ((await one.answer()) > 0);
  assert.deepEqual(one.written, ['x', 'y+z']);
  assert.equal(one.said, '+OK\r\n'.repeat(3));
});

test('reads between writes are answered at their places in one batch', async () => {
  const one = visit();
  await one.tell('GET a\r\nSET a a\r\nGET a\r\nSET b b\r\nSET c c\r\nGET d\r\n');
  assert.equal(await one.answer(), 1);
  assert.deepEqual(one.written, ['a+b+c']);
  assert.equal(one.said, '$1\r\n0\r\n+OK\r\n$1\r\n1\r\n+OK\r\n+OK\r\n$1\r\n3\r\n');
});

test('a read that has missed its place fails, and does not see later writes', async () => {
  const one = visit();
  one.state.missesReads = true;
  await one.tell('SET a a\r\nGET a\r\nSET a b\r\n');
  while ((await one.answer()) > 0);
  assert.match(one.said, /^\+OK\r\n-BUSY this node could not run this read in order with the writes.*\r\n\+OK\r\n$/);
});

test('a large read runs between two batches', async () => {
  const one = visit({ valueBytes: 3_000_000 });
  await one.tell('SET a a\r\nGET large\r\nSET b b\r\n');
  for (const written of [['a'], ['a'], ['a', 'b']]) {
    assert.deepEqual(one.written, written);
    assert.equal(await one.answer(), 1);
  }
});

test('after a write has failed without a cluster, no write of its pipeline overtakes it', async () => {
  const one = visit();
  one.results.push(new DcacheError('unknown-outcome', 'lost'));
  await one.tell(setCommand('x'));
  await one.tell('SET b y\r\nPING\r\nPUBLISH c m\r\nMULTI\r\nSET c z\r\nEXEC\r\n');
  await one.answer();
  const codes = one.said.split('\r\n').map((line) => line.split(' ')[0]);
  assert.deepEqual(codes, [
    '-UNKNOWN',
    '-CLUSTERDOWN',
    '+PONG',
    '-CLUSTERDOWN',
    '+OK',
    '-CLUSTERDOWN',
    '-EXECABORT',
    '',
  ]);
  await one.tell(setCommand('again'));
  assert.deepEqual(one.written, ['x', 'again'], 'the client knows of the failure now');
});

test('a write is refused while the error of an earlier one waits behind a read', async () => {
  const one = visit();
  one.results.push(new DcacheError('no-leader', 'nothing was done'));
  await one.tell(setCommand('x'));
  await one.tell('STRLEN a\r\nSET b y\r\n');
  await one.answer();
  assert.deepEqual(one.said.match(/^\S+/gm), ['-CLUSTERDOWN']);
  // This read does not run, so that the pipeline ends although callers keep sending.
  await one.tell('STRLEN a\r\nSET c z\r\n');
  assert.equal(await one.answer(), 1);
  assert.deepEqual(one.said.match(/^\S+/gm), ['-CLUSTERDOWN', ':1', '-CLUSTERDOWN', '-CLUSTERDOWN', '-CLUSTERDOWN']);
  await one.tell(setCommand('again'));
  assert.deepEqual(one.written, ['x', 'again']);
});

test('a write is refused while the error of an earlier one is in the output buffer', async () => {
  const one = visit();
  one.stopReading();
  one.results.push(new DcacheError('no-leader', 'nothing was done'));
  await one.tell(setCommand('x'));
  await one.answer();
  await one.tell(setCommand('y'));
  assert.deepEqual(one.written, ['x']);
});

test('while the node starts, no message overtakes a write that is refused', async () => {
  const one = visit();
  Object.assign(one.connection.client.server, {
    serving: new ServingMonitor({ clock: new HandClock(), phase: 'starting' }),
  });
  await one.tell('PUBLISH c m\r\nSET a x\r\nPUBLISH c m\r\nGET a\r\n');
  await one.tell('PUBLISH c m\r\n');
  assert.deepEqual(one.said.match(/^\S+/gm), [':0', '-LOADING', '-CLUSTERDOWN', '-LOADING', ':0']);
});

test('without a leader, a pipeline waits once, and then the rest of it fails', async () => {
  for (const round of ['SET a x|STRLEN a|PING', 'STRLEN a|PING|SET a x', 'STRLEN a', 'WATCH a|STRLEN a']) {
    const one = visit();
    one.state.leader = 'none';
    one.results.push(new DcacheError('no-leader', 'nothing was done'));
    const commands = Array.from({ length: 1_000 }, () => round.split('|')).flat();
    await one.tell(`${commands.join('\r\n')}\r\n`);
    assert.equal(await one.answer(), 1);
    const codes = (): string[] => one.said.match(/^\S+/gm) ?? [];
    await until(`all commands of ${round} have a reply`, () => codes().length === commands.length);
    assert.deepEqual(
      codes(),
      commands.map((command) => (command === 'PING' ? '+PONG' : '-CLUSTERDOWN')),
    );
    await one.tell('STRLEN a\r\n');
    assert.equal(await one.answer(), 1, 'the next pipeline waits again');
  }
});

test('behind a failed write, reads run if they need no leader, or if there is one again', async () => {
  for (const state of [{ leader: 'none', isLocal: true }, { leader: 'other' }]) {
    const one = visit();
    Object.assign(one.state, state);
    one.results.push(new DcacheError('no-leader', 'nothing was done'));
    await one.tell('SET a x\r\nPING\r\nSTRLEN a\r\n');
    while ((await one.answer()) > 0);
    assert.match(one.said, /^-CLUSTERDOWN .*\r\n\+PONG\r\n:1\r\n$/);
  }
});

test('a write behind PUBLISH waits until the other nodes have the message, but a read and another message do not', async () => {
  for (const publish of ['PUBLISH c m\r\n', 'SPUBLISH c m\r\n', 'MULTI\r\nPUBLISH c m\r\nEXEC\r\n']) {
    const one = visit();
    await one.tell(`${publish}GET a\r\n`);
    while (!one.said.includes('$1')) assert.equal(await one.answer(), 1);
    await one.tell(`PUBLISH c m\r\n${setCommand('x')}`);
    assert.ok(one.said.endsWith(':0\r\n'));
    assert.deepEqual(one.written, []);
    await one.answer();
    assert.deepEqual(one.written, ['x']);
    await one.answer();
    await one.tell(setCommand('y'));
    assert.deepEqual(one.written, ['x', 'y']);
  }
});

test('if the leader refuses a batch because of one write, the others succeed', async () => {
  const one = visit();
  const refusal = new DcacheError('unsupported', 'not before the upgrade has ended');
  one.results.push(refusal, { type: ReplyType.ok, revision: 1 }, refusal);
  await one.tell(setCommand('x') + setCommand('y') + setCommand('z'));
  while ((await one.answer()) > 0);
  assert.deepEqual(one.written, ['x+y+z', 'x', 'y', 'z']);
  assert.equal(one.said, '+OK\r\n-ERR not before the upgrade has ended\r\n+OK\r\n');
});

test('a SET that the log refuses gets the error of Redis', async () => {
  const one = visit();
  one.results.push({ type: ReplyType.full, revision: 0 });
  await one.tell(setCommand('x'));
  await one.answer();
  await one.tell(setCommand('y'));
  await one.answer();
  assert.match(
    one.said,
    /^-OOM command not allowed when used memory > 'maxmemory'\. .*--eviction s3fifo.*\r\n\+OK\r\n$/,
  );
});

test('a client that ends its side after a SET receives the reply, and then the end', async () => {
  const one = visit();
  await one.tell(setCommand('x'));
  one.socket.push(null);
  await turn(10);
  assert.equal(one.socket.writableEnded, false);
  await one.answer();
  assert.equal(one.said, '+OK\r\n');
  assert.equal(one.socket.writableEnded, true);
});

test('a command that is too large gets an error that names the limit, and the next one is executed', async () => {
  const one = visit();
  await one.tell('*3\r\n$3\r\nSET\r\n$1\r\na\r\n$3000000\r\n');
  for (let i = 0; i < 30; i++) await one.tell('x'.repeat(100_000));
  assert.equal(one.said, '');
  await one.tell('\r\nPING\r\n');
  assert.equal(
    one.said,
    '-ERR the value has 3000000 bytes; at most 1048576 are allowed (--max-value-bytes)\r\n+PONG\r\n',
  );
});

test('only a few large answers are in memory for a client that does not read them', async () => {
  const one = visit({ valueBytes: 1_000_000 });
  one.stopReading();
  await one.tell('GET a\r\n'.repeat(1_000));
  for (let i = 0; i < 10; i++) await one.answer();
  const { usedBytes } = one.responses;
  assert.ok(usedBytes > 0 && usedBytes <= 10_100_000, `${usedBytes} bytes are held`);
});

test('small reads share one barrier once their size is known', async () => {
  const one = visit();
  await one.tell('GET a\r\n'.repeat(100));
  while ((await one.answer()) > 0);
  assert.equal(one.said.split('$1\r\n').length - 1, 100);
  await one.tell('GET a\r\n'.repeat(100));
  assert.equal(await one.answer(), 1);
  assert.equal(one.said.split('$1\r\n').length - 1, 200);
});

test('an incomplete command is refused after some time, but not while its client sends more', async () => {
  const one = visit();
  await one.tell('*2\r\n$3\r\nGET\r\n$4\r\nab');
  one.connection.endIfStalled();
  await one.tell('c');
  one.connection.endIfStalled();
  await turn(10);
  assert.equal(one.said, '');
  one.connection.endIfStalled();
  await turn(10);
  assert.match(one.said, /^-ERR Protocol error: the rest of a command did not arrive in time\r\n$/);
  assert.ok(one.socket.writableEnded);
  const idle = visit();
  for (let i = 0; i < 3; i++) idle.connection.endIfStalled();
  assert.ok(!idle.socket.writableEnded, 'a client may be silent between its commands');
});

test('an incomplete command waits for memory, and is refused only if its client sends nothing while others wait', async () => {
  const clock = new HandClock();
  const resources = new ClientResources({ maxBytes: 1_000, clock });
  const head = '*2\r\n$4\r\nECHO\r\n$900\r\n';
  const stalled = Array.from({ length: 4 }, () => visit({ resources }));
  for (const one of stalled) await one.tell(head + 'x'.repeat(800));
  const slow = visit({ resources });
  await slow.tell(head);
  for (let sent = 0; sent < 900; sent += 100) {
    clock.pass(1_000);
    await slow.tell('y'.repeat(100));
  }
  await slow.tell('\r\n');
  await passUntil(clock, 'it has room', () => slow.said.includes('y'.repeat(900)), { stepMs: 1_000 });
  const refused = stalled.filter(({ said }) => said !== '');
  assert.ok(refused.length > 0 && refused.length < 4, `${refused.length} were refused`);
  assert.match(refused[0]!.said, /^-BUSY the rest of the command has not arrived.*--client-memory/);
  assert.ok(refused[0]!.socket.writableEnded);
});

test('commands that need not wait are all answered at once, however many arrive together', async () => {
  const one = visit();
  await one.tell(`ECHO ${'x'.repeat(1_000)}\r\n`.repeat(100) + 'PING\r\n'.repeat(5_000));
  assert.equal(one.said.split('$1000\r\n').length - 1, 100);
  assert.equal(one.said.split('+PONG\r\n').length - 1, 5_000);
});

test('commands that have waited for others free their memory after they have run', async () => {
  const one = visit();
  await one.tell(`GET a\r\n${`PING ${'x'.repeat(100)}\r\n`.repeat(3)}`);
  assert.ok(one.requests.usedBytes > 0);
  await one.answer();
  assert.equal(one.said.split('x'.repeat(100)).length - 1, 3);
  assert.equal(one.requests.usedBytes, 0);
});

test('the memory of a client is freed once, even if its replies are ready after it has disconnected', async () => {
  const one = visit();
  await one.tell(`GET a\r\n${`PING ${'x'.repeat(100)}\r\n`.repeat(3)}`);
  one.socket.destroy();
  await turn(10);
  await one.answer();
  assert.equal(one.requests.usedBytes, 0);
});

test('commands that wait for a slow reader do not count as incomplete', async () => {
  const one = visit();
  one.stopReading();
  await one.tell(`*2\r\n$4\r\nECHO\r\n$200000\r\n${'x'.repeat(200_000)}\r\n`.repeat(20));
  for (let i = 0; i < 3; i++) one.connection.endIfStalled();
  await turn(10);
  assert.doesNotMatch(one.said, /did not arrive in time/);
  assert.ok(!one.socket.writableEnded);
});

test('writes of a client that has disconnected are applied in order, up to the first script after a second', async () => {
  const clock = new HandClock();
  const one = visit({ clock });
  const set = (value: string): string => `SET a ${value}\r\n`;
  await one.tell(`${set('1')}GET a\r\n${set('2')}SUBSCRIBE c\r\nPING\r\n${set('3')}EVAL x 0\r\n${set('4')}`);
  one.socket.destroy();
  await turn(10);
  clock.pass(1_001);
  for (let i = 0; i < 10; i++) await one.answer();
  assert.deepEqual(one.written, ['1+2', '3']);
  assert.equal(one.connection.client.isSubscribed, false);
});

test('a new client is answered at once while others have used the memory for replies', async () => {
  const resources = new ClientResources({ maxBytes: 1_000_000, clock: new HandClock() });
  resources.responses.open(() => {}).hold(2_000_000);
  const one = visit({ resources });
  for (let i = 0; i < 3; i++) await one.tell('PING\r\n');
  assert.equal(one.said, '+PONG\r\n'.repeat(3));
});

test('large replies of one client that wait for memory get it in their order', async () => {
  const clock = new HandClock();
  const one = visit({ valueBytes: 1_000_000, resources: new ClientResources({ maxBytes: 3_000_000, clock }) });
  await one.tell('GET a\r\n'.repeat(8));
  const areAnswered = async (): Promise<boolean> => {
    await one.answer();
    return one.said.length > 8_000_000;
  };
  await passUntil(clock, 'all are answered', areAnswered, { stepMs: 1 });
});

test('a client is read from while its replies wait for memory, because this shows that it has disconnected', async () => {
  const resources = new ClientResources({ maxBytes: 1_000_000, clock: new HandClock() });
  resources.responses.open(() => {}).hold(2_000_000);
  const one = visit({ valueBytes: 100_000, resources });
  await one.tell('GET a\r\n'.repeat(20));
  await one.answer();
  assert.ok(!one.socket.isPaused());
  await one.tell('GET a\r\n'.repeat(10_000));
  assert.ok(one.socket.isPaused(), 'but not without a limit');
});

test('after a protocol error, the connection ends even if the client goes on sending', async () => {
  const one = visit();
  await one.tell('*x\r\n');
  assert.match(one.said, /^-ERR Protocol error/);
  assert.ok(one.socket.writableEnded && !one.socket.destroyed, 'the client can read the error');
  for (let i = 0; i < 20; i++) await one.tell('x'.repeat(100_000));
  assert.ok(one.socket.destroyed);
});

const getCommand = (key: string): string => `*2\r\n$3\r\nGET\r\n$1\r\n${key}\r\n`;
/** The reply of the general path. */
const general = '$1\r\n\0\r\n';

/** A client whose GETs wait for a barrier. Behind it, each value is its key, and the entry `e` has expired. */
function visitWithBarrier() {
  const barriers: { pass(): void; fail(): void }[] = [];
  const find: FindView = (key) => ({
    bytes: key,
    at: 0,
    length: 1,
    flags: 0,
    expiresAtMs: key[0] === 0x65 ? 5 : 6,
    revision: 1,
  });
  const views = (): Promise<FindView> =>
    new Promise((resolve, reject) =>
      barriers.push({ pass: () => resolve(find), fail: () => reject(new Error('no leader')) }),
    );
  const one = visit({ views });
  const end = async (how: 'pass' | 'fail'): Promise<void> => {
    for (const barrier of barriers.splice(0)) barrier[how]();
    await turn(10);
    while ((await one.answer()) > 0);
  };
  const pass = async (at: number): Promise<void> => {
    barriers[at]!.pass();
    await turn(10);
  };
  return { one, end, pass };
}

test('GETs that arrive one after the other each wait for their own barrier, or a later one', async () => {
  const { one, pass } = visitWithBarrier();
  for (const key of 'abcd') await one.tell(getCommand(key));
  const said = (): string => one.said.replace(/\$1|\r\n/g, '');
  await pass(0);
  assert.equal(said(), 'a');
  await pass(2);
  await pass(1);
  assert.equal(said(), 'abc');
  await pass(3);
  assert.deepEqual([said(), one.connection.isPlainAndIdle], ['abcd', true]);
});

test('a value that looks like a GET is not taken for one while GETs wait', async () => {
  const { one, end } = visitWithBarrier();
  const value = getCommand('b');
  await one.tell(`${getCommand('a')}*2\r\n$4\r\nECHO\r\n$${value.length}\r\n`);
  await one.tell(`${value}\r\n`);
  await end('pass');
  assert.equal(one.said, `$1\r\na\r\n$${value.length}\r\n${value}\r\n`);
});

test('linearizable GETs are answered together behind one barrier', async () => {
  const { one, end } = visitWithBarrier();
  await one.tell(`${getCommand('a')}${getCommand('b')}PING\r\n`);
  assert.deepEqual([one.said, one.connection.isPlainAndIdle], ['', false]);
  await end('pass');
  assert.deepEqual([one.said, one.connection.isPlainAndIdle], ['$1\r\na\r\n$1\r\nb\r\n+PONG\r\n', true]);
});

test('the general path answers from an entry on that has expired only by the clock', async () => {
  const { one, end } = visitWithBarrier();
  await one.tell(getCommand('a') + getCommand('e') + getCommand('b'));
  await end('pass');
  assert.equal(one.said, `$1\r\na\r\n${general}${general}`);
});

test('the general path answers GETs whose barrier has failed', async () => {
  const { one, end } = visitWithBarrier();
  await one.tell(getCommand('a'));
  await end('fail');
  assert.equal(one.said, general);
});

test('a long pipeline of GETs leaves no unhandled rejection if the barrier fails', async () => {
  const { one, end } = visitWithBarrier();
  await one.tell(getCommand('a'.repeat(200)).repeat(100));
  await end('fail');
  assert.ok(one.said.startsWith(general));
});

test('a GET that arrives later does not use the barrier of an earlier one, and keeps its place', async () => {
  const { one, end } = visitWithBarrier();
  await one.tell(getCommand('a'));
  await one.tell(`PING\r\n${getCommand('b')}`);
  await end('pass');
  assert.equal(one.said, `${general}+PONG\r\n${general}`);
});

test('a client that ends its side while its GET waits gets the reply', async () => {
  const { one, end } = visitWithBarrier();
  await one.tell(getCommand('a'));
  one.socket.push(null);
  await turn(10);
  await end('pass');
  assert.deepEqual([one.said, one.socket.writableEnded], [general, true]);
});

test('a connection that the node ends while its GET waits gets the reply, and that of the commands behind it', async () => {
  const { one, end } = visitWithBarrier();
  await one.tell(`${getCommand('a')}SET b 1\r\n`);
  one.connection.client.end();
  await turn(10);
  await end('pass');
  assert.deepEqual([one.said, one.socket.writableEnded], ['$1\r\n0\r\n+OK\r\n', true]);
});
