// The reference on a machine without Redis: a solo node whose pool takes no buffer back. It sends its port to its parent.
import assert from 'node:assert/strict';
import { register } from 'node:module';

const hook = `export async function load(url, context, next) {
  const loaded = await next(url, context);
  if (!url.endsWith('/buffer-pool.ts')) return loaded;
  return { ...loaded, source: String(loaded.source).replace('lentArrays.add(bytes);', '') };
}`;
register(`data:text/javascript,${encodeURIComponent(hook)}`);
delete process.env['OVERWRITE_REUSED_MEMORY'];

const { isLent, lendBuffer } = await import('#base');
assert.ok(!isLent(lendBuffer(100_000)), 'the hook no longer fits buffer-pool.ts');
const { startRedis } = await import('#server/testing');
process.send!((await startRedis()).port);
process.on('disconnect', () => process.exit());
