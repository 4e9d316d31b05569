import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { RequestMetrics } from '../../observe/metrics-requests.ts';
import { ThreadSlowLog } from './thread-slow-log.ts';

test('a thread on which all requests are slow describes few of them, and reports the slowest', (t) => {
  const log = new ThreadSlowLog(100, new HandClock());
  const add = t.mock.method(log, 'add');
  const metrics = new RequestMetrics(log);
  for (let at = 0; at < 1_000; at++)
    metrics.recordRequest(metrics.seriesFor('http', 'get'), 0, {}, at === 900 ? 700 : 200);
  const report = log.take();
  assert.deepEqual([add.mock.callCount(), report.length, report[0]!.ms], [101, 100, 700]);
});
