import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, readFile, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { temporaryDirectory } from '#testing';

const bin = fileURLToPath(new URL('../../../bin/dcache.ts', import.meta.url));

/**
 * Runs `dcache` until it ends, or until it serves. Returns the paths of all modules that it has loaded, from V8's
 * coverage report.
 */
async function modulesOf(...args: string[]): Promise<readonly string[]> {
  const folder = temporaryDirectory('dcache-modules-');
  const env = { ...process.env, NODE_V8_COVERAGE: folder };
  const child = spawn(process.execPath, [bin, ...args], { env, stdio: ['ignore', 'ignore', 'pipe'] });
  // The first line of the log: the node has started.
  child.stderr.once('data', () => child.kill('SIGINT'));
  await once(child, 'exit');
  const reports = await Promise.all((await readdir(folder)).map((name) => readFile(join(folder, name), 'utf8')));
  const scripts = reports.flatMap((text) => (JSON.parse(text) as { result: { url: string }[] }).result);
  return scripts.filter(({ url }) => url.startsWith('file:')).map(({ url }) => fileURLToPath(url));
}

function assertNone(modules: readonly string[], unneeded: RegExp): void {
  assert.ok(modules.includes(bin));
  assert.deepEqual(
    modules.filter((path) => unneeded.test(path)),
    [],
  );
}

test('the help is printed without loading the server', async () => {
  assertNone(
    await modulesOf('--help'),
    /@grpc|protobuf|prom-client|pino|\/src\/(raft|serf|grpc|mux)\/|\/src\/server\/node\/server/,
  );
});

test('a node that only serves HTTP loads neither gRPC, RESP nor the library for metrics', async () => {
  const modules = await modulesOf('--http', '--bootstrap', '--id', 'n1', '--addr', '127.0.0.1:0', '--rpc-port', '0');
  assert.ok(modules.some((path) => path.endsWith('/api/http/http.ts')));
  assertNone(
    modules,
    /@grpc|protobuf|prom-client|\/src\/(grpc|redis|lua)\/|src\/server\/api\/(grpc|io)\/|src\/engine\/(?!address)/,
  );
});

test('no module is loaded twice, by different paths', async () => {
  const modules = await modulesOf('--grpc', '--bootstrap', '--id', 'n1', '--addr', '127.0.0.1:0', '--rpc-port', '0');
  assert.ok(modules.some((path) => path.endsWith('/api/grpc/grpc.ts')));
  assert.deepEqual(await Promise.all(modules.map((path) => realpath(path))), modules);
});
