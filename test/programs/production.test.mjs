// Runs the commands of docs/production.md that need neither a registry nor Docker. A comment after a command is its output.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { freePort } from './free-port.mjs';

test('the production guide deploys and restores its example, and moves it from Redis and back', async () => {
  const cwd = mkdtempSync(resolve('shop-'));
  copyFileSync('shop.mjs', join(cwd, 'server.mjs'));
  copyFileSync('task.mjs', join(cwd, 'task.mjs'));
  symlinkSync(resolve('node_modules'), join(cwd, 'node_modules'));
  const firstPort = await freePort({ count: 6 });
  const script = [...readFileSync('production.md', 'utf8').matchAll(/^```sh\n(.*?)^```/gms)]
    .map(([, block]) => block)
    .filter((block) => !/^(npm|docker) /.test(block))
    .join('')
    .replace(/\b300(\d)\b/g, (_, offset) => firstPort + Number(offset));
  const expected = script.match(/(?<=# )(order|sessions|dcache_).*/g);
  assert.equal(expected.length, 12);

  const cleanUp = `trap 'kill $(jobs -p) 2>/dev/null || true' EXIT`;
  const shell = spawn('bash', ['--norc', '-ec', `${cleanUp}\n${script}`], { cwd, stdio: ['ignore', 'pipe', 'pipe'] });
  const [output, log, [code]] = await Promise.all([text(shell.stdout), text(shell.stderr), once(shell, 'exit')]);
  assert.equal(code, 0, output + log);
  assert.deepEqual(output.match(/^(order|sessions|dcache_).*/gm), expected, output + log);
  assert.match(log, /begins a new backup/);
  assert.equal(output.match(/both sides are equal/g).length, 2);
  assert.match(output, /^backup lag: .*^sess:.*^http:.* latest +key /ms);
});
