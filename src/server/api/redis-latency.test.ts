import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger, utf8 } from '#base';
import { RespMap, type RespReply, RespVerbatim } from '#protocol/commands';
import type { RespClient, SessionCommand } from '#redis';
import { Accounting, commands, percentiles } from '#redis';
import { HandClock } from '#testing';
import { RequestMetrics } from '../observe/metrics-requests.ts';
import { SlowLog } from '../observe/slow-log.ts';

function start(thresholdMs: number) {
  const clock = new HandClock();
  const metrics = new RequestMetrics(new SlowLog(thresholdMs, clock, silentLogger));
  const accounting = new Accounting(metrics);
  const client = { server: { metrics, accounting } } as unknown as RespClient;
  const latency = (line: string): RespReply =>
    (commands.get('latency') as SessionCommand).run(
      `LATENCY ${line}`.split(' ').map((one) => Buffer.from(one)),
      client,
    ) as RespReply;
  return { clock, metrics, accounting, latency };
}

test('LATENCY returns the slow requests of the last ten minutes, by their second', () => {
  const { clock, metrics, latency } = start(100);
  const second = Math.floor(clock.wallMs() / 1_000);
  const note = (ms: number): void =>
    metrics.recordRequest(metrics.seriesFor('resp', 'eval'), 0, { key: utf8('k') }, ms);
  for (const ms of [99, 150, 120]) note(ms);
  clock.pass(2_000);
  note(130);
  assert.deepEqual(latency('LATEST'), [['command', second + 2, 130, 150]]);
  assert.deepEqual(latency('HISTORY command'), [
    [second, 150],
    [second + 2, 130],
  ]);
  const report = latency('DOCTOR');
  assert.ok(report instanceof RespVerbatim);
  assert.match(String(report.text), /100 ms.* EVAL k at 150 ms/);
  assert.deepEqual([latency('RESET fork'), latency('RESET'), latency('RESET')], [0, 1, 0]);
  assert.deepEqual(latency('LATEST'), []);
});

test('with --slow-request=0, LATENCY returns no events', () => {
  const { metrics, latency } = start(0);
  metrics.recordRequest(metrics.seriesFor('resp', 'eval'), 0, { key: utf8('k') }, 500);
  assert.deepEqual(latency('LATEST'), []);
});

test('LATENCY HISTOGRAM counts the calls since CONFIG RESETSTAT, each with the faster ones', () => {
  const { metrics, accounting, latency } = start(100);
  const series = metrics.seriesFor('resp', 'get');
  series.observe(0.00002);
  accounting.reset();
  series.observe(0.00002, 2);
  series.observe(0.0004);
  series.observe(60);
  const histogram = new RespMap([
    [50, 2],
    [500, 3],
  ]);
  const calls = new RespMap([
    ['calls', 4],
    ['histogram_usec', histogram],
  ]);
  assert.deepEqual(latency('HISTOGRAM GET nosuch'), new RespMap([['get', calls]]));
});

test('INFO tells within which time half of the calls ended, and nearly all', () => {
  const { metrics, accounting } = start(100);
  const series = metrics.seriesFor('resp', 'get');
  series.observe(0.00002, 98);
  series.observe(0.0004);
  series.observe(60);
  assert.deepEqual(percentiles({ accounting }), {
    latency_percentiles_usec_get: 'p50=50.000,p99=500.000,p99.9=10000000.000',
  });
});
