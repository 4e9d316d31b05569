import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  formatBytes,
  formatKey,
  formatSaved,
  formatServer,
  formatStatus,
  formatSummary,
  formatValue,
} from './format.ts';

test('a server is printed in the format of protobuf text, without false and empty fields', () => {
  const server = { id: 'node1', rpcAddr: '127.0.0.1:9200', isLeader: true, voteStatus: 'Voter' as const };
  assert.equal(formatServer(server), 'id:"node1"  rpc_addr:"127.0.0.1:9200"  is_leader:true  vote_status:"Voter"');
  assert.equal(
    formatServer({ ...server, isLeader: false, rpcAddr: '', voteStatus: 'Nonvoter' }),
    'id:"node1"  vote_status:"Nonvoter"',
  );
});

const view = {
  id: 'node1',
  raftId: 1,
  rpcAddr: '127.0.0.1:9200',
  cluster: 'c',
  role: 'leader',
  term: 3,
  leader: 'node1',
  isReady: true,
  commitIndex: 7,
  appliedIndex: 7,
  revision: 5,
  stampMs: 1,
  entries: 2,
  liveBytes: 2_048,
  isDiskFull: false,
  stateHash: 'ab',
  servers: [],
};

test('the status is a table, with a line for each server that does not answer', () => {
  assert.deepEqual(formatStatus([view, { id: 'node2', rpcAddr: 'h:1', error: 'unreachable' }]), [
    'id     address         role    ready  term  applied  entries  bytes    state hash',
    'node1  127.0.0.1:9200  leader  yes    3     7        2        2.0 KiB  ab',
    'node2  h:1             no response: unreachable',
  ]);
});

test('a line below the table names servers with full disks', () => {
  const lines = formatStatus([
    { ...view, isDiskFull: true },
    { ...view, id: 'node2' },
  ]);
  assert.equal(lines.length, 4);
  assert.equal(
    lines[3],
    'the disk of node1 is full: it accepts no more log entries, and becomes leader only if no other node can',
  );
});

test('sizes are shown in a suitable unit', () => {
  assert.deepEqual([0, 1_023, 1_536, 20 * 1_048_576, 3 * 2 ** 40].map(formatBytes), [
    '0 B',
    '1023 B',
    '1.5 KiB',
    '20.0 MiB',
    '3.0 TiB',
  ]);
});

test('for a snapshot of a single server, the output contains its log position and a warning about missing writes', () => {
  const moment = {
    entries: 1,
    liveBytes: 60,
    id: 'node3',
    cluster: 'c',
    appliedIndex: 4711,
    appliedTerm: 7,
    stampMs: 1_700_000_000_000,
  };
  assert.equal(formatSaved(2_048, 'linearizable', moment), 'saved 1 entry, 2.0 KiB');
  assert.deepEqual(formatSaved(2_048, 'local', moment).split('\n'), [
    'saved 1 entry, 2.0 KiB, from the local state of node3: applied index 4711, term 7, log time 2023-11-14T22:13:20.000Z',
    'the last acknowledged writes may be missing; if several nodes survived, use the snapshot with the highest applied index',
  ]);
});

test('on a terminal, a value ends with a line break, and its control characters are escaped', () => {
  const shown = (value: string | number[]): [string, number] => {
    const { text, escaped } = formatValue(typeof value === 'string' ? Buffer.from(value) : Uint8Array.from(value));
    return [text, escaped];
  };
  assert.deepEqual(shown('hello'), ['hello\n', 0]);
  assert.deepEqual(shown('grüße\n\tzwei\n'), ['grüße\n\tzwei\n', 0]);
  assert.deepEqual(shown(''), ['\n', 0]);
  assert.deepEqual(shown('a\x1b[2Jb\r\x07\x7f\u009b1m'), ['a\\x1b[2Jb\\x0d\\x07\\x7f\\xc2\\x9b1m\n', 6]);
  assert.deepEqual(shown([0x41, 0xff, 0x00, 0x0a]), ['A\\xff\\x00\n', 2]);
});

test('each key is on one line, and different keys give different lines', () => {
  const line = (key: string | Uint8Array, isForDisplay = false): string =>
    Buffer.from(formatKey(Buffer.from(key as string), isForDisplay) as string).toString('latin1');
  for (const [key, text] of [
    ['plain key', 'plain key'],
    ['a\nb', '"a\\nb"'],
    ['a\\nb', 'a\\nb'],
    ['"a\\nb"', '"\\"a\\\\nb\\""'],
    ['a\r', '"a\\r"'],
    ['\0', '"\\x00"'],
    ['\x1b[2J', '"\\x1b[2J"'],
    ['\u0085', '"\\xc2\\x85"'],
    ['', ''],
    ['$(date)', '$(date)'],
  ] as const)
    assert.equal(line(key), text);
  const bytes = Uint8Array.of(0xff, 0x61);
  assert.equal(line(bytes), '\xffa', 'a program gets the bytes');
  assert.equal(line(bytes, true), '"\\xffa"');
  assert.equal(line(Uint8Array.of(0xff, 10)), '"\\xff\\n"');
});

test('characters that change the direction of text are escaped for people, and stay for programs', () => {
  const key = Buffer.from('a\u202eb');
  assert.equal(formatKey(key, true), '"a\\xe2\\x80\\xaeb"');
  assert.equal(formatKey(key, false), 'a\u202eb');
  assert.equal(formatValue(key).text, 'a\\xe2\\x80\\xaeb\n');
});

test('the summary has the lost nodes of all views, and a fault tolerance only while there is a leader', () => {
  const view = (role: string, leader: string | undefined, toleratedFailures: number, lostNodes: string[] = []) =>
    ({ role, leader, faultTolerance: { toleratedFailures, lostNodes } }) as never;
  assert.match(
    formatSummary([view('follower', 'a', 0, ['c']), view('leader', 'a', 1)]).join('\n'),
    /^c failed and was removed.*\nfault tolerance: the cluster survives 1 more failure$/,
  );
  assert.deepEqual(formatSummary([view('follower', undefined, 1)]), []);
});

test('the name of a node cannot control the terminal', () => {
  const id = 'a\x1b[2J';
  const [lost] = formatSummary([{ faultTolerance: { lostNodes: [id] } } as never]);
  const [, row] = formatStatus([{ id, rpcAddr: 'a:1', error: 'refused' }]);
  for (const line of [lost!, row!]) assert.ok(line.startsWith('a\\x1b[2J ') && !line.includes('\x1b'), line);
});
