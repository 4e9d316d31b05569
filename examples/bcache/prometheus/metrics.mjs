// Exports the statistics of a cache with prom-client. They are read at each scrape, so cache calls cost nothing extra.
import { Counter, Gauge, register } from 'prom-client';

const metrics = [
  [Gauge, 'keys', 'keys', 'Keys on this node.'],
  [Gauge, 'bytes', 'size_bytes', 'Estimated size of keys, tags and values.'],
  [Gauge, 'members', 'members', 'Live members, including this node.'],
  [Gauge, 'fillsInFlight', 'fills_in_flight', 'Fills that have not finished.'],
  [Gauge, 'storePending', 'store_pending_writes', 'Writes that the second tier does not have yet.'],
  [Counter, 'hits', 'hits_total', 'Reads that found a value.'],
  [Counter, 'misses', 'misses_total', 'Reads that found no value.'],
  [Counter, 'evictions', 'evictions_total', 'Values that were evicted.'],
  [Counter, 'expirations', 'expirations_total', 'Values that expired.'],
  [Counter, 'fills', 'fills_total', 'Fillers that ran on this node.'],
  [Counter, 'uncertain', 'uncertain_total', 'Values that were rejected because they may be outdated.'],
  [Counter, 'states', 'state_requests_total', 'Requests for the full state of a peer.'],
  [Counter, 'overflows', 'dropped_messages_total', 'Messages that did not fit the queue of a peer.'],
  [Counter, 'bytesSent', 'sent_bytes_total', 'Bytes sent to peers.'],
  [Counter, 'bytesReceived', 'received_bytes_total', 'Bytes received from peers.'],
];

export function registerCacheMetrics(cache, registry = register) {
  for (const [Metric, field, name, help] of metrics)
    new Metric({
      name: `bcache_${name}`,
      help,
      registers: [registry],
      collect() {
        // A counter has no set(), and the cache reports totals.
        this.reset();
        this.inc(cache.stats()[field]);
      },
    });
}
