/** The shipped rules in a real Prometheus, which scrapes instances of `dcache run` with the metrics token. */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { eventually, FakeS3, freePort, onlyInFullRun, s3Env, temporaryDirectory } from '#testing';
import { dcacheBin, http } from '../support/harness.ts';

const skip = onlyInFullRun || (spawnSync('prometheus', ['--version']).status !== 0 && 'there is no prometheus');
const rules = fileURLToPath(new URL('../../../deploy/prometheus/dcache.rules.yaml', import.meta.url));
const secret = 'the-secret-of-this-test';
const token = 'the-token-of-prometheus';
const longMs = 180_000;

test('no alert fires for a deployment or a replaced crash, and one for each real fault', { skip }, async (t) => {
  const directory = temporaryDirectory('dcache-alerts-');
  const s3 = await FakeS3.start();
  s3.pageKeys = 1_000;
  const children = new Map<number, ChildProcess>();
  const stop = async (port: number, signal: NodeJS.Signals): Promise<void> => {
    const child = children.get(port)!;
    if (child.kill(signal)) await once(child, 'exit');
  };
  t.after(async () => {
    await Promise.all([...children.keys()].map((port) => stop(port, 'SIGKILL')));
    await s3.stop();
  });

  const web = await freePort({ count: 9 });
  const ports = Array.from({ length: 8 }, (_, index) => web + 1 + index);
  const config = join(directory, 'prometheus.yml');
  writeFileSync(
    config,
    `global: { scrape_interval: 2s, evaluation_interval: 2s }
rule_files: ['${rules}']
scrape_configs:
  - job_name: shop
    metrics_path: /-/metrics
    authorization: { credentials: ${token} }
    static_configs: [{ targets: [${ports.map((port) => `'127.0.0.1:${port}'`)}] }]`,
  );
  const flags = [
    `--config.file=${config}`,
    `--storage.tsdb.path=${directory}/data`,
    `--web.listen-address=127.0.0.1:${web}`,
  ];
  children.set(web, spawn('prometheus', flags, { stdio: 'ignore' }));
  const query = async (expression: string): Promise<unknown[]> =>
    JSON.parse((await http(web, 'GET', `/api/v1/query?query=${encodeURIComponent(expression)}`)).text).data.result;
  const holds = (expression: string) =>
    eventually(expression, async () => (await query(expression)).length > 0, longMs);

  const start = async (): Promise<number> => {
    const port = ports.shift()!;
    const line = `run --backup ${s3.url('p')} --discovery backup --advertise 127.0.0.1 --http --port ${port} --max-bytes 2mb`;
    const env = { ...process.env, ...s3Env, DCACHE_SECRET: secret, DCACHE_METRICS_TOKEN: token };
    children.set(
      port,
      spawn(process.execPath, [dcacheBin, ...line.split(' '), 'sleep', '900'], { env, stdio: 'ignore' }),
    );
    await holds(`dcache_ready{instance="127.0.0.1:${port}"} == 1`);
    return port;
  };
  const running = [await start(), await start(), await start()];
  for (let replaced = 0; replaced < 3; replaced++) {
    running.push(await start());
    await stop(running.shift()!, 'SIGTERM');
  }
  const [leader] = (await eventually('a leader', async () => {
    const found = await query('raft_is_leader == 1 and on () count(dcache_ready) == 3');
    return found.length === 1 && found;
  })) as { metric: { instance: string } }[];
  await stop(Number(leader!.metric.instance.split(':')[1]), 'SIGKILL');
  running.push(await start());
  await holds('raft_timeout_elections_total > 0');
  await holds('serf_members{status="failed"} > 0');
  // Not even a pending alert stays. Those about latency depend on the load of the machine.
  await holds('absent(ALERTS{alertname!~"DcacheSlow.*"}) and on () sum(dcache_ready) == 3');
  assert.deepEqual(await query('max_over_time(ALERTS{alertstate="firing"}[1h])'), []);

  await Promise.all(running.map((port) => stop(port, 'SIGKILL')));
  const redis = new Redis({ host: '127.0.0.1', port: await start(), password: secret });
  s3.fault = () => new Promise(() => {});
  await assert
    .rejects(async () => {
      for (let key = 0; key < 100; key++)
        await redis.eval('redis.call("SET", KEYS[1], ARGV[1])', 1, key, 'x'.repeat(100_000));
    }, /OOM/)
    .finally(() => redis.disconnect());
  for (const name of ['WritesLost', 'WritesRefused', 'ObjectStoreSilent', 'MemoryNearlyFull'])
    await holds(`ALERTS{alertstate="firing", alertname="Dcache${name}"}`);
});
