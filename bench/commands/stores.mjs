// Redis and embedded nodes with a client, and the CPU time of the thread that serves it. Both sync their log once a second.
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { startEmbedded } from '../aging/stores.mjs';
import { startRedis } from '../redis.mjs';

export const threadMs = (schedstat) => Number.parseInt(readFileSync(schedstat, 'latin1'), 10) / 1e6;

/** Returns Redis, followed by a node for each directory in `libs`. */
export async function startStores(bench, Redis, libs) {
  const stores = [await storeOf(await startRedis(bench, ['--appendonly', 'yes']), Redis)];
  for (const lib of libs) {
    const dataDir = mkdtempSync(join(bench.folder, 'data-'));
    stores.push(await storeOf(await startEmbedded(bench, lib, { dataDir, fsync: 'everysec' }), Redis));
  }
  return stores;
}

async function storeOf({ rpc: port, child }, Redis) {
  const connect = () => new Redis({ host: '127.0.0.1', port, maxRetriesPerRequest: null });
  const client = connect();
  // The serving thread is the one that a busy script occupies.
  const files = readdirSync(`/proc/${child.pid}/task`).map((id) => `/proc/${child.pid}/task/${id}/schedstat`);
  const before = files.map(threadMs);
  for (let i = 0; i < 6; i++) await client.eval('for i = 1, 1e6 do end', 0);
  const used = files.map((file, at) => threadMs(file) - before[at]);
  const schedstat = files[used.indexOf(Math.max(...used))];
  return { port, client, connect, schedstat, cpuMs: () => threadMs(schedstat) };
}
