/**
 * The server for tests runs on macOS and Windows, where these tests cannot run. So they run with what differs there: this list
 * has each assumption about the platform that the server must not make.
 */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { temporaryDirectory } from '#testing';

const folder = temporaryDirectory('dcache platform-');

const otherPlatform = `
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

const refuse = (code, what) => { throw Object.assign(new Error(code + ': ' + what), { code }); };

Object.defineProperty(process, 'platform', { value: process.env.PLATFORM });
os.platform = () => process.env.PLATFORM;

// There are no files about the system.
const isOfSystem = (path) => /^\\/(proc|sys|dev|etc|run)\\b/.test(String(path));
// A folder cannot be opened, so it cannot be synchronised either.
const isFolder = (path) => fs.statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false;
for (const name of ['readFileSync', 'openSync', 'readdirSync', 'existsSync', 'readFile', 'open', 'readdir']) {
  const real = fs[name];
  fs[name] = (path, ...rest) => {
    if (isOfSystem(path)) refuse('ENOENT', path);
    if (name.startsWith('open') && isFolder(path)) refuse('EPERM', path);
    return real(path, ...rest);
  };
}
for (const name of ['readFile', 'open', 'readdir']) {
  const real = fs.promises[name];
  fs.promises[name] = async (path, ...rest) => {
    if (isOfSystem(path)) refuse('ENOENT', path);
    if (name === 'open' && isFolder(path)) refuse('EPERM', path);
    return real(path, ...rest);
  };
}

// There are no users with numbers, and few signals.
for (const name of ['getuid', 'geteuid', 'getgid', 'getegid', 'getgroups', 'setuid', 'setgid', 'umask']) delete process[name];
const signals = new Set(['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGBREAK', 'SIGWINCH']);
for (const name of ['on', 'once', 'addListener']) {
  const real = process[name];
  process[name] = function (event, ...rest) {
    if (/^SIG/.test(String(event)) && !signals.has(event)) refuse('EINVAL', 'the signal ' + event);
    return real.call(this, event, ...rest);
  };
}
syncBuiltinESMExports();
`;
const preload = join(folder, 'other-platform.mjs');
writeFileSync(preload, otherPlatform);
const flags = ['--import', pathToFileURL(preload).href];

test('the programs below really run without what other platforms lack', () => {
  for (const code of [
    "fs.readFileSync('/proc/self/stat')",
    'fs.openSync(os.tmpdir())',
    "process.on('SIGUSR2', () => {})",
    'process.getuid()',
  ]) {
    const { status } = spawnSync(process.execPath, [...flags, '-e', code], {
      env: { ...process.env, PLATFORM: 'win32' },
    });
    assert.equal(status, 1, code);
  }
});

const program = `
import { connect } from 'node:net';
import { startRedis } from ${JSON.stringify(new URL('./testing.ts', import.meta.url).href)};

const ask = (redis, line) => new Promise((resolve, reject) => {
  const socket = connect(redis.port, redis.host, () => socket.write(line + '\\r\\n'));
  socket.once('data', (data) => { socket.destroy(); resolve(String(data).trim()); }).once('error', reject);
});
const file = process.argv[2];
for (const lines of [['SET a 1', 'HSET h f v', 'INFO'], ['GET a', 'HGET h f']]) {
  const redis = await startRedis({ file, http: true });
  for (const line of lines) console.log((await ask(redis, line)).replaceAll('\\r\\n', ' ').slice(0, 20));
  await redis.advance('1h');
  await redis.stop();
}
`;

for (const platform of ['win32', 'darwin']) {
  test(`on ${platform}, the server runs, and keeps its data in a file`, () => {
    const script = join(folder, `${platform}.mjs`);
    writeFileSync(script, program);
    const { stdout, stderr, status } = spawnSync(
      process.execPath,
      [...flags, script, join(folder, `${platform} data.dcache`)],
      { encoding: 'utf8', env: { ...process.env, PLATFORM: platform } },
    );
    assert.equal(stderr, '');
    assert.equal(status, 0);
    const [set, hset, info, ...kept] = stdout.trim().split('\n');
    assert.deepEqual([set, hset, ...kept], ['+OK', ':1', '$1 1', '$1 v']);
    assert.match(info!, /# Server/);
  });

  test(`on ${platform}, \`dcache dev\` starts and ends`, async () => {
    const bin = fileURLToPath(new URL('../../../bin/dcache.ts', import.meta.url));
    const server = spawn(process.execPath, [...flags, bin, 'dev', '--port', '0'], {
      env: { ...process.env, PLATFORM: platform },
    });
    let errors = '';
    server.stderr.on('data', (text) => {
      errors += text;
    });
    const [line] = await once(server.stdout, 'data');
    assert.match(String(line), /^redis:\/\/127\.0\.0\.1:\d+\n/);
    server.kill('SIGTERM');
    const [code] = await once(server, 'close');
    assert.equal(errors, '');
    assert.equal(code, 0);
  });
}
