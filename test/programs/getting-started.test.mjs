// Runs the files and commands of docs/getting-started.md in one shell. Run by scripts/interop/interop-embedded.mjs.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { freePort } from './free-port.mjs';

/** Returns a free port whose successor is free too. */
async function freePortPair() {
  for (;;) {
    const port = await freePort();
    const server = createServer().listen(port + 1, '127.0.0.1');
    const [{ status }] = await Promise.allSettled([once(server, 'listening')]);
    await new Promise((closed) => server.close(closed));
    if (status === 'fulfilled') return port;
  }
}

test('the commands of the page print what it shows', async (t) => {
  const ports = new Map();
  for (const port of ['9000', '9001', '9002', '9200', '9201', '9202']) ports.set(port, await freePort());
  // The two processes of bcache need a range of two ports.
  const firstPort = await freePortPair();
  ports.set('12345', firstPort).set('12360', firstPort + 1);
  // The package is already installed.
  const [, steps] = readFileSync('getting-started.md', 'utf8').split('## Replace Redis');
  const page = steps.replace(/\d+/g, (number) => ports.get(number) ?? number);
  const directory = mkdtempSync(resolve('reader-'));
  for (const [, name, code] of page.matchAll(/`(\w+\.mjs)`:\n\n```js\n(.*?)^```/gms))
    writeFileSync(join(directory, name), code);

  const commands = [];
  const expected = [];
  for (const [, language, code] of page.matchAll(/^```(sh|console)\n(.*?)\n```/gms))
    for (const line of code.split('\n'))
      if (language === 'sh') commands.push(line);
      else if (line.startsWith('$ ')) commands.push(line.slice(2));
      else expected.push(line);
  const env = { ...process.env, PATH: `${resolve('node_modules/.bin')}:${process.env.PATH}` };
  const shell = spawn('bash', ['--norc', '-ec', `${commands.join('\n')}\nwait`], {
    cwd: directory,
    env,
    detached: true,
  });
  t.after(() => {
    // After a failed command, servers may still be running.
    if (shell.exitCode !== 0) process.kill(-shell.pid, 'SIGKILL');
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  });
  const [stdout, stderr, [code]] = await Promise.all([text(shell.stdout), text(shell.stderr), once(shell, 'exit')]);
  assert.equal(code, 0, stderr);
  assert.ok(expected.length >= 4);
  assert.deepEqual(stdout.trim().split('\n'), expected);
});
