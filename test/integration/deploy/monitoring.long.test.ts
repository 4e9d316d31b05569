import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';
import { eventually, FakeS3, s3Env, TestCa, temporaryDirectory } from '#testing';
import { Node, run } from '../support/harness.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

interface Rules {
  readonly groups: readonly {
    readonly rules: readonly { readonly expr: string; readonly annotations: { readonly runbook: string } }[];
  }[];
}
interface Dashboard {
  readonly panels: readonly { readonly targets: readonly { readonly expr: string }[] }[];
}

const rules = (parse(read('deploy/prometheus/dcache.rules.yaml')) as Rules).groups.flatMap((group) => group.rules);

test('the alert rules and the dashboard use existing metrics and labels', async (t) => {
  const { panels } = JSON.parse(read('deploy/grafana/dcache.json')) as Dashboard;
  const expressions = [
    ...rules.map(({ expr }) => expr),
    ...panels.flatMap(({ targets }) => targets.map((t) => t.expr)),
  ];
  const names = new Set(expressions.flatMap((text) => text.match(/\b(dcache|raft|serf|store|mux|process)_\w+/g) ?? []));
  assert.ok(names.size > 20);
  const s3 = await FakeS3.start();
  t.after(() => s3.stop());
  Object.assign(process.env, s3Env);
  const ca = new TestCa(temporaryDirectory('dcache-monitoring-'), 'nodes');
  const { cert, key } = ca.issue('metrics');
  const tls = ['--server-tls-cert-file', cert, '--server-tls-key-file', key];
  const node = (await Node.create('metrics', tls)).start('--bootstrap', '--backup', s3.url('metrics'));
  const curl = (path: string, ...args: string[]) =>
    run('curl', ['-sf', '--cacert', ca.cert, ...args, `https://127.0.0.1:${node.rpcPort}${path}`]);
  try {
    await eventually('it is ready', async () => (await curl('/-/ready')).code === 0);
    await curl('/k', '-d', 'v');
    // An error creates the metrics with the label `code`.
    await curl('/k?ttl=soon', '-d', 'v');
    const { stdout: text } = await curl('/-/metrics');
    for (const name of names) assert.match(text, new RegExp(`^(# TYPE )?${name}\\b`, 'm'), name);
    for (const [, label] of expressions.join('\n').matchAll(/[{,](\w+)="(?!\$)/g))
      assert.match(text, new RegExp(`[{,]${label}="`), label);
  } finally {
    await node.kill();
  }
});

// `scripts/check/check-docs.mjs` checks that the page and the section of such a link exist.
test('each alert links to the manual', () => {
  assert.ok(rules.length > 8);
  for (const { annotations } of rules) assert.match(annotations.runbook, /^docs\/[a-z/-]+\.md(#[a-z0-9_-]+)?$/);
});

const hasPromtool = spawnSync('promtool', ['--version']).status === 0;

test('the alerts fire in the intended situations', {
  skip: !hasPromtool && !process.env['DCACHE_CI'] && 'there is no promtool',
}, () => {
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', 'dcache.rules.test.yaml'], {
    cwd: join(root, 'deploy/prometheus'),
    encoding: 'utf8',
  });
  assert.equal(status, 0, stdout + stderr);
});
