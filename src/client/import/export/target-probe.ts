import { randomUUID } from 'node:crypto';
import { type RequestArguments, ServerError, type ServerReply, sealed, streamTypes } from '#protocol';
import type { RedisTarget } from './redis-target.ts';

/** The commands needed to write and compare each kind of data. `KEY`, `SOON` and `PAYLOAD` are placeholders. */
const probes = {
  keys: ['SET KEY v PXAT SOON', 'PEXPIREAT KEY SOON', 'PEXPIRETIME KEY', 'PTTL KEY', 'EXISTS KEY', 'DUMP KEY'],
  lists: ['RPUSH KEY v', 'LTRIM KEY 0 0', 'LRANGE KEY 0 0'],
  sets: ['SADD KEY v', 'SSCAN KEY 0'],
  'sorted sets': ['ZADD KEY 1 v', 'ZSCAN KEY 0'],
  hashes: ['HSET KEY f v', 'HSCAN KEY 0'],
  'expiring fields': ['HPEXPIREAT KEY SOON FIELDS 1 f', 'HPEXPIRETIME KEY FIELDS 1 f'],
  streams: ['XADD KEY 1-1 f v', 'XLEN KEY', 'XRANGE KEY - +', 'XINFO STREAM KEY', 'XDEL KEY 1-1'],
  'consumer groups': [
    'XGROUP CREATE KEY g 0 MKSTREAM',
    'XGROUP CREATECONSUMER KEY g c',
    'XCLAIM KEY g c 0 1-1 TIME 1 RETRYCOUNT 1 FORCE JUSTID',
    'XPENDING KEY g - + 1',
    'XINFO CONSUMERS KEY g',
  ],
  'stream counters': [
    'XADD KEY 1-1 f v',
    'XSETID KEY 3-1 ENTRIESADDED 2 MAXDELETEDID 3-1',
    'XGROUP CREATE KEY g 1-1 ENTRIESREAD 1',
  ],
  'stream payloads': ['RESTORE KEY 0 PAYLOAD REPLACE'],
} as const;

export type Capability = keyof typeof probes | 'functions';

/**
 * Errors that do not indicate a missing capability. `OOM` only means that the target is full, which `--replace` may
 * fix. The other errors follow from an earlier `OOM`.
 */
const outOfMemoryErrors = /^(OOM|NOGROUP) |no such key|requires the key to exist/;
/** The probe key's TTL, which cleans it up even if the target rejects `DEL`. */
const probeTtlMs = 60_000;

/** Tests the commands that an export needs on each shard. Returns each missing capability with the target's error. */
export async function findMissingCapabilities(
  target: RedisTarget,
  needsFunctions: boolean,
): Promise<Map<Capability, string>> {
  const missing = new Map<Capability, string>();
  const recordErrors = (capability: Capability, replies: readonly ServerReply[]): void => {
    for (const reply of replies)
      if (reply instanceof ServerError && !outOfMemoryErrors.test(reply.message) && !missing.has(capability))
        missing.set(capability, reply.message.replace(/, with args.*/s, ''));
  };
  const [database = 0] = target.databases;
  // No entries, no groups, and 0 in all ids and counters.
  const emptyStream = sealed([Uint8Array.of(streamTypes.current), new Uint8Array(10)]);
  for (const key of await target.probeKeys()) {
    const placeholders: Record<string, string | Uint8Array> = {
      KEY: key,
      SOON: String(target.nowMs + probeTtlMs),
      PAYLOAD: emptyStream,
    };
    const parse = (line: string): RequestArguments => line.split(' ').map((word) => placeholders[word] ?? word);
    // Without the basic key commands, no export is possible, so the other probes are skipped.
    for (const [capability, lines] of Object.entries(probes))
      if (!missing.has('keys'))
        recordErrors(capability as Capability, await target.sendPipeline(database, [...lines, 'DEL KEY'].map(parse)));
  }
  recordErrors('keys', await target.sendToShards(['SCAN', '0'], database));
  if (needsFunctions) {
    const name = `dcache_export_${randomUUID().replaceAll('-', '')}`;
    const code = `#!lua name=${name}\nredis.register_function('${name}', function() end)`;
    recordErrors('functions', await target.sendToShards(['FUNCTION', 'LOAD', code]));
    await target.sendToShards(['FUNCTION', 'DELETE', name]);
  }
  return missing;
}
