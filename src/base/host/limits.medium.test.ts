import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type HostLimits, limitsFor } from './limits.ts';

const mib = 1_048_576;
const limitsOf = (memoryMib: number, heapMib = memoryMib / 2): HostLimits =>
  limitsFor({ memoryBytes: memoryMib * mib, heapBytes: heapMib * mib });
const sum = (sizes: object): number => Object.values(sizes).reduce((total, bytes) => total + bytes);
const manual = readFileSync(new URL('../../../docs/sizing.md', import.meta.url), 'utf8');
const plannedMib = (limitMib: number): number =>
  2 * limitMib + Number(/twice the memory limit plus (\d+)/.exec(manual)![1]);

/** The numbers for 256 MiB, 512 MiB and 2 GiB. */
function rowOf(title: string): number[] {
  const cells = manual
    .split('\n')
    .find((line) => line.startsWith(`| ${title}`))!
    .split('|');
  return cells.slice(2, 5).map((cell) => Number(cell.replace(/\D/g, '')));
}

test('the limits fit each other on every host', () => {
  for (let memoryMib = 256; memoryMib < 100_000; memoryMib = Math.ceil(1.2 * memoryMib))
    for (const heapMib of [64, memoryMib / 2, 4_096]) {
      const { request, queues, tables, buffers, ...limits } = limitsOf(memoryMib, heapMib);
      const relations = {
        'the plan for the default fits': plannedMib(limits.defaultDataBytes / mib) <= memoryMib,
        'the default causes no warning': limits.defaultDataBytes <= limits.maxDataBytes,
        'full tables leave heap for requests': sum(tables) < limits.fullHeapBytes,
        'a request ends before the heap is full':
          limits.fullHeapBytes < limits.collectHeapBytes && limits.collectHeapBytes < 0.7 * heapMib * mib,
        'data, tables and buffers fit together':
          1.4 * limits.defaultDataBytes + sum(tables) + sum(buffers) < (memoryMib - 80) * mib,
        'the largest value of any host is readable': limitsOf(1e6).request.embeddedValueBytes < request.readBytes,
        'a value fits a transaction and a script':
          request.embeddedValueBytes < Math.min(request.transactionBytes, request.luaCallBytes),
        'a command fits the memory for requests':
          request.embeddedValueBytes + request.commandExtraBytes <= queues.clientBytes / 2,
        'a transaction fits each queue of writes':
          request.transactionBytes <= Math.min(queues.waitingWriteBytes, queues.inFlightBytes, queues.unappliedBytes),
        'a snapshot frees a log file': 2 * buffers.segmentBytes <= limits.snapshotLogBytes,
      };
      for (const [relation, holds] of Object.entries(relations))
        assert.ok(holds, `${relation}: ${memoryMib} MiB, heap ${heapMib} MiB`);
    }
});

test('the heap limit changes nothing outside the heap', () => {
  for (const name of ['buffers', 'defaultDataBytes', 'snapshotLogBytes'] as const)
    assert.deepEqual(limitsOf(8_192, 64)[name], limitsOf(8_192)[name]);
});

test('the default limit is from 1 MiB to 1 GiB', () => {
  assert.deepEqual(
    [2, 8_192, Number.POSITIVE_INFINITY].map((size) => limitsOf(size).defaultDataBytes / mib),
    [1, 1_024, 1_024],
  );
});

test('the manual has these limits, and its plan covers its measured peaks', () => {
  for (const [column, memoryMib] of [256, 512, 2_048].entries()) {
    const { request, queues, defaultDataBytes, collectHeapBytes } = limitsOf(memoryMib);
    const rows = {
      'default limit': defaultDataBytes / mib,
      'a value of an embedded node': request.embeddedValueBytes / mib,
      // The protocol and KEYS also have fixed limits.
      'arguments of a command': Math.min(2 ** 20, request.commandArguments),
      'keys that `KEYS`': Math.min(1e6, request.listedKeys),
      'elements of `SORT': request.sortedElements,
      'commands after `MULTI`': request.transactionBytes / mib,
      'arguments of one `redis.call`': request.luaCallBytes / mib,
      'values that a request reads': request.readBytes / mib,
      'Lua memory': request.luaBytes / mib,
      'JavaScript heap': collectHeapBytes / mib,
      'default of `clientMemory`': queues.clientBytes / mib,
      'unread messages': queues.subscriberBytes / mib,
      'writes that wait for the backup': queues.backupBufferBytes / mib,
    };
    for (const [title, value] of Object.entries(rows)) assert.equal(rowOf(title)[column], Math.floor(value), title);
    assert.ok(rowOf('peak through')[column]! <= plannedMib(defaultDataBytes / mib));
    assert.ok(rowOf('peak while one script')[column]! <= plannedMib(defaultDataBytes / mib) + defaultDataBytes / mib);
  }
});

test('a small host keeps a small limit for values, and collects garbage early', () => {
  const hosts = [128, 256, 512, 1_024, 8_192].map((memoryMib) => limitsOf(memoryMib));
  assert.deepEqual(
    hosts.map(({ request }) => request.serverValueBytes / mib),
    [8, 8, 16, 32, 32],
  );
  assert.deepEqual(
    hosts.map(({ youngHeapBytes }) => youngHeapBytes / mib),
    [6, 6, 12, 12, 12],
  );
});
