import assert from 'node:assert/strict';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { eventually, freePort } from '#testing';
import { clientBin, dcacheBin, http, run } from '../support/harness.ts';

const root = new URL('../../../', import.meta.url);
const goPage = readFileSync(new URL('docs/coming-from-go.md', root), 'utf8');
const blocksOf = (page: string, language: string): string[] =>
  [...page.matchAll(/^```(\w+)\n(.*?)^```/gms)].filter(([, name]) => name === language).map(([, , code]) => code!);

const nodes: ChildProcess[] = [];
/** A free port for each port of the pages. */
const ports = new Map<string, number>();
const withPorts = (text: string): string => text.replace(/\d+/g, (number) => `${ports.get(number) ?? number}`);

before(async () => {
  for (const port of ['9000', '9001', '9200', '9201']) ports.set(port, await freePort());
  for (const line of withPorts(blocksOf(goPage, 'sh')[0]!).trim().split('\n'))
    nodes.push(spawn(process.execPath, [dcacheBin, ...line.split(' ').slice(1, -1)], { stdio: 'ignore' }));
  await eventually('both nodes vote', async () => {
    const { text } = await http(ports.get('9201')!, 'GET', '/-/status');
    return text.match(/"Voter"/g)?.length === 2;
  });
});

after(() => {
  for (const node of nodes) node.kill('SIGKILL');
});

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
  const input = example.replace('12345', `${await freePort()}`);
  const expected = [...example.matchAll(/^console\.log.*\/\/ (.*\n)/gm)].map(([, line]) => line).join('');
  const result = await run(process.execPath, ['--input-type=module'], { input, cwd: fileURLToPath(root) });
  assert.deepEqual(result, { code: 0, stdout: expected, stderr: '' });
});

test('a Redis client at a node without --resp gets an error that names the flag', async (context) => {
  const redis = new Redis(ports.get('9200')!, '127.0.0.1', { retryStrategy: () => null });
  context.after(() => redis.disconnect());
  redis.on('error', () => {});
  await assert.rejects(redis.get('name'), /does not serve Redis clients; start it with --resp/);
});
