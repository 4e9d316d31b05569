import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger, utf8 } from '#base';
import { DcacheError, Usage } from '#protocol/commands';
import { HandClock } from '#testing';
import { type RequestDetails, RequestMetrics } from './metrics-requests.ts';
import { RequestHistory } from './request-history.ts';
import { SlowLog } from './slow-log.ts';

/** Records an HTTP request that took `ms`. */
function note(log: SlowLog, ms: number, key: Uint8Array, details: RequestDetails = {}, verb = 'get'): void {
  const metrics = new RequestMetrics(log);
  metrics.recordRequest(metrics.seriesFor('http', verb), 0, { key, ...details }, ms);
}

function slowLog(thresholdMs: number): { log: SlowLog; clock: HandClock; lines: Record<string, unknown>[] } {
  const clock = new HandClock();
  const lines: Record<string, unknown>[] = [];
  const logger = { ...silentLogger, warn: (fields: object) => void lines.push({ ...fields }) };
  return { log: new SlowLog(thresholdMs, clock, logger), clock, lines };
}

test('a request at or above the threshold is logged with its key, a faster one is not', () => {
  const { log, lines } = slowLog(100);
  note(log, 99.9, utf8('a'));
  note(log, 100, utf8('b'), {
    error: new DcacheError('busy', ''),
    usage: new Usage('shop', 'http', '10.0.0.7:4100', () => {}),
    sentBytes: 9,
  });
  assert.deepEqual(lines, [
    {
      protocol: 'http',
      verb: 'get',
      key: 'b',
      ms: 100,
      error: 'busy',
      address: '10.0.0.7:4100',
      token: 'shop',
      bytes: 9,
      cause: 'node',
    },
  ]);
});

test('a slow request says where its time went', () => {
  const { log } = slowLog(0);
  note(log, 900, utf8('a'), { uploadMs: 800 }, 'set');
  note(log, 800, utf8('b'), { uploadMs: 10 }, 'set');
  note(log, 700, utf8('c'));
  log.causeOf = () => 'disk';
  note(log, 600, utf8('d'), {}, 'set');
  note(log, 500, utf8('e'), { uploadMs: 400 }, 'set');
  assert.deepEqual(
    log.slowest().map(({ cause }) => cause),
    ['upload', 'leader', 'node', 'disk', 'upload'],
  );
});

test('at most ten lines per second are written, and the next line contains the number of the others', () => {
  const { log, lines, clock } = slowLog(100);
  for (let i = 0; i < 25; i++) note(log, 200, utf8(`k${i}`));
  assert.equal(lines.length, 10);
  clock.pass(1_000);
  note(log, 200, utf8('k'));
  assert.equal(lines.length, 11);
  assert.equal(lines[10]?.['suppressed'], 15);
  clock.pass(1_000);
  note(log, 200, utf8('k'));
  assert.equal(lines[11]?.['suppressed'], undefined);
});

test('equal requests of one second get one line', () => {
  const { log, lines } = slowLog(100);
  for (const key of ['a', 'a', 'b', 'a']) note(log, 200, utf8(key));
  assert.deepEqual(
    lines.map((line) => line['key']),
    ['a', 'b'],
  );
});

test('the twenty slowest requests of the last ten minutes are stored, and floorMs excludes the others', () => {
  const { log, clock } = slowLog(0);
  assert.equal(log.floorMs, 0);
  for (let ms = 1; ms <= 100; ms++) note(log, ms, utf8(`k${ms}`));
  assert.deepEqual(
    log.slowest().map(({ ms }) => ms),
    Array.from({ length: 20 }, (_, i) => 100 - i),
  );
  assert.equal(log.floorMs, 81);
  clock.pass(10 * 60_000 + 1);
  assert.deepEqual(log.slowest(), []);
  assert.equal(log.floorMs, 0);
});

test('a long or binary key is shortened and escaped', () => {
  const { log } = slowLog(0);
  note(log, 3, utf8('x'.repeat(1_000)));
  note(log, 2, new Uint8Array([0x61, 0x0a, 0x1b, 0xff]));
  assert.deepEqual(
    log.slowest().map(({ key }) => key),
    [`${'x'.repeat(64)}…`, 'a\\u{a}\\u{1b}\\u{fffd}'],
  );
});

test('an old burst of slow requests does not hide newer requests', () => {
  const { log, clock } = slowLog(0);
  const metrics = new RequestMetrics(log);
  new RequestHistory(metrics, clock).start();
  const series = metrics.seriesFor('http', 'get');
  for (let i = 0; i < 20; i++) metrics.recordRequest(series, 0, {}, 900);
  for (let minute = 0; minute < 11; minute++) clock.pass(60_000);
  metrics.recordRequest(series, 0, {}, 50);
  assert.deepEqual(
    log.slowest().map(({ ms }) => ms),
    [50],
  );
});

test('if all requests are slow, few are described, but all are counted and the slowest are listed', (t) => {
  const { log, clock, lines } = slowLog(100);
  const add = t.mock.method(log, 'add');
  for (let at = 0; at < 1_000; at++) note(log, at === 900 ? 700 : 200, utf8(at === 900 ? 'slowest' : 'a'));
  assert.equal(add.mock.callCount(), 121);
  assert.equal(log.slowest()[0]!.key, 'slowest');
  clock.pass(1_000);
  note(log, 150, utf8('b'));
  const total = lines.reduce((sum, line) => sum + 1 + Number(line['suppressed'] ?? 0), 0);
  assert.deepEqual([total, lines.at(-1)!['key']], [1_001, 'b']);
});
