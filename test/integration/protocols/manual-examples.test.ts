import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { eventually, freePort } from '@dcache/testing';
import { Redis } from 'ioredis';
import { Cluster, clientBin, dcacheBin, Node, run } from '../support/harness.js';

const root = new URL('../../../../', import.meta.url);
const goPage = readFileSync(new URL('docs/coming-from-go.md', root), 'utf8');
const blocksOf = (page: string, language: string): string[] =>
  [...page.matchAll(/^```(\w+)\n(.*?)^```/gms)].filter(([, name]) => name === language).map(([, , code]) => code!);

const cluster = new Cluster([]);
const withPorts = (text: string): string =>
  text.replace(
    /\b9([02])0([01])\b/g,
    (_, kind, index) => `${cluster.nodes[index]![kind === '0' ? 'serfPort' : 'rpcPort']}`,
  );

before(async () => {
  for (const line of blocksOf(goPage, 'sh')[0]!.trim().split('\n')) {
    const node = await Node.create(/--id (\w+)/.exec(line)![1]!);
    cluster.nodes.push(node);
    node.start(...withPorts(line).split(' ').slice(1, -1));
  }
  await eventually('both nodes vote', async () => {
    const statuses = await Promise.all(cluster.nodes.map((node) => node.status()));
    return statuses.every(({ servers }) => servers.filter(({ voteStatus }) => voteStatus === 'Voter').length === 2);
  });
});

after(() => cluster.destroy());

/** Runs the commands of a page, and compares their output with the lines that follow them. */
async function runTranscripts(page: string): Promise<void> {
  const steps = withPorts(blocksOf(page, 'console').join('')).split(/^\$ /m).slice(1);
  assert.ok(steps.length >= 3);
  for (const step of steps) {
    const [command = '', ...output] = step.trim().split('\n');
    const { code, stdout, stderr } = await run('sh', [
      '-c',
      command.replace('dcache-client', `"${process.execPath}" "${clientBin}"`),
    ]);
    assert.deepEqual([code, stdout.trim()], [0, output.join('\n')], `${command}: ${stdout}${stderr}`);
  }
}

test('the commands of "Coming from the Go projects" print what the page shows', () => runTranscripts(goPage));

const skip = spawnSync('grpcurl', ['-version']).status !== 0 && 'grpcurl is not installed';
test('the grpcurl commands of the manual print what it shows', { skip }, () =>
  runTranscripts(readFileSync(new URL('docs/grpc.md', root), 'utf8')),
);

test('the help has every flag in the tables of that page', async () => {
  const { stdout } = await run(process.execPath, [dcacheBin, '--help']);
  const flags = goPage
    .match(/^\|.*/gm)!
    .join()
    .match(/--[a-z][a-z-]+/g)!;
  for (const flag of flags) assert.ok(stdout.includes(`${flag} `), flag);
});

test('its bcache example prints what its comments show', async () => {
  const example = blocksOf(goPage, 'js')[0]!;
  const input = example.replace('dcache/bcache', 'bcache').replace('12345', `${await freePort()}`);
  const expected = [...example.matchAll(/^console\.log.*\/\/ (.*\n)/gm)].map(([, line]) => line).join('');
  const result = await run(process.execPath, ['--input-type=module'], { input, cwd: fileURLToPath(root) });
  assert.deepEqual(result, { code: 0, stdout: expected, stderr: '' });
});

test('a Redis client at a node without --resp gets an error that names the flag', async (context) => {
  const redis = new Redis(cluster.nodes[0]!.rpcPort, '127.0.0.1', { retryStrategy: () => null });
  context.after(() => redis.disconnect());
  redis.on('error', () => {});
  await assert.rejects(redis.get('name'), /does not serve Redis clients; start it with --resp/);
});
