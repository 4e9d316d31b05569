import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import { RequestMetrics } from './metrics-requests.ts';
import { RequestHistory } from './request-history.ts';
import { SlowLog } from './slow-log.ts';

test('the history has the counters of the last hour, and ends when it is closed', () => {
  const clock = new HandClock();
  const metrics = new RequestMetrics(new SlowLog(0, clock, silentLogger));
  const history = new RequestHistory(metrics, clock);
  history.start();
  metrics.seriesFor('http', 'get').observe(0.5, 3);
  metrics.addRedisCommands([
    { name: 'mget', kind: 'read' },
    { name: 'ping', kind: 'session' },
  ]);
  metrics.seriesFor('resp', 'ping').observe(8);
  metrics.seriesFor('resp', 'mget').observe(0.25);
  metrics.seriesFor('http', 'set').observe(1, 2);
  metrics.observeRead(true);
  clock.pass(5_000);
  const [first, second] = history.samples;
  const [reads, writes, hits, misses, seconds] = [4, 2, 1, 0, 3.75];
  assert.deepEqual(second, { monotonicMs: first!.monotonicMs + 5_000, reads, writes, hits, misses, seconds });
  for (let i = 0; i < 1_000; i++) clock.pass(5_000);
  assert.equal(history.samples.length, 721);
  assert.equal(history.samples.at(-1)!.monotonicMs - history.samples[0]!.monotonicMs, 3_600_000);
  history.close();
  clock.pass(5_000);
  assert.equal(history.samples.length, 721);
});
