import { librariesKey, RespDouble, RespMap, type RespReply } from '#protocol/commands';
import type { RespServer } from '../command/command.ts';
import { infoSection } from './info.ts';

/** Builds the MEMORY STATS reply from the figures in INFO. An entry's memory includes its index overhead. */
export function memoryStats(server: RespServer): RespReply {
  const memory = infoSection(server, 'Memory');
  const numberOf = (field: string): number => Number(memory[field]);
  const ratio = (field: string): RespReply => new RespDouble(numberOf(field));
  const usedBytes = numberOf('used_memory');
  const percentOf = (totalBytes: number): RespReply =>
    new RespDouble(totalBytes === 0 ? 100 : (100 * usedBytes) / totalBytes);
  // Function libraries are stored in a hidden entry, which does not count as a key.
  const hasLibraries = server.hasCache && server.cache.store.get(librariesKey) !== undefined;
  const keyCount = server.data.usage.stats().entries - Number(hasLibraries);
  const noOverhead = new RespMap([
    ['overhead.hashtable.main', 0],
    ['overhead.hashtable.expires', 0],
  ]);
  const databases = Object.keys(infoSection(server, 'Keyspace'));
  const fields: Readonly<Record<string, RespReply>> = {
    'peak.allocated': numberOf('used_memory_peak'),
    'total.allocated': usedBytes,
    'startup.allocated': 0,
    'replication.backlog': 0,
    'clients.slaves': 0,
    'clients.normal': numberOf('mem_clients_normal'),
    'cluster.links': 0,
    'aof.buffer': 0,
    'lua.caches': numberOf('used_memory_scripts'),
    'functions.caches': 0,
    ...Object.fromEntries(databases.map((name) => [name.replace('db', 'db.'), noOverhead])),
    'overhead.total': numberOf('mem_clients_normal') + numberOf('used_memory_scripts'),
    'keys.count': keyCount,
    'keys.bytes-per-key': keyCount === 0 ? 0 : Math.floor(usedBytes / keyCount),
    'dataset.bytes': numberOf('used_memory_dataset'),
    // Always 100, because `used_memory` counts only the data set.
    'dataset.percentage': percentOf(usedBytes),
    'peak.percentage': percentOf(numberOf('used_memory_peak')),
    'allocator.allocated': numberOf('allocator_allocated'),
    'allocator.active': numberOf('allocator_active'),
    'allocator.resident': numberOf('allocator_resident'),
    'allocator-fragmentation.ratio': ratio('allocator_frag_ratio'),
    'allocator-fragmentation.bytes': numberOf('allocator_frag_bytes'),
    'allocator-rss.ratio': ratio('allocator_rss_ratio'),
    'allocator-rss.bytes': numberOf('allocator_rss_bytes'),
    'rss-overhead.ratio': new RespDouble(numberOf('used_memory_rss') / numberOf('allocator_resident')),
    'rss-overhead.bytes': numberOf('used_memory_rss') - numberOf('allocator_resident'),
    fragmentation: ratio('mem_fragmentation_ratio'),
    'fragmentation.bytes': numberOf('mem_fragmentation_bytes'),
  };
  return new RespMap(Object.entries(fields));
}
