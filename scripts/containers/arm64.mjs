// Runs under qemu-user: an embedded node with its log, Lua, and a restart. The emulation keeps the memory order of its host.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { Redis } from 'ioredis';
import { embedRedis } from '#embedded';

assert.equal(process.arch, 'arm64');
const dataDir = mkdtempSync('data-');
for (const start of [1, 2]) {
  const redis = await embedRedis({ dataDir, scriptTimeoutMs: 10_000 });
  const client = new Redis(redis.url);
  assert.equal(await client.eval("return redis.call('INCR', 'starts')", 0), start);
  await client.zadd('scores', 1.5 * start, `start ${start}`);
  assert.equal(await client.zscore('scores', 'start 1'), '1.5');
  await client.quit();
  await redis.stop();
}
rmSync(dataDir, { recursive: true });
console.log(`ok: an embedded node on arm64, Node.js ${process.version}`);
