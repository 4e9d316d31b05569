import { utf8 } from '#base';
import { findClusterFault } from '#client/simulation';
import { ReadLevel } from '#protocol';
import { RedisClient } from '../platform/redis-client.ts';
import { Violation } from '../violation.ts';
import type { Instance } from './instance.ts';
import type { Site } from './site.ts';

/** The signals are sampled once per second for this long. */
const windowSeconds = 8;
/** A node whose reads all take less time than this must be ready, in milliseconds. */
const promptMs = 1_000;

interface Sample {
  readonly isReady: boolean;
  hasPong: boolean;
  /** Infinite unless the read has succeeded. */
  readMs: number;
}

/**
 * Compares the health signals of a settled cluster with real requests. A signal needs a few seconds to follow a change,
 * so only a contradiction that lasts for the whole window is a violation. The site's clients must be writing.
 */
export async function checkSignals(site: Site): Promise<void> {
  const startMs = site.scheduler.nowMs;
  const nodes = site.running.map((instance) => ({
    instance,
    take: samplerOf(site, instance),
    samples: [] as Sample[],
  }));
  const verdicts: boolean[] = [];
  for (let second = 0; second < windowSeconds; second++) {
    for (const { take, samples } of nodes) samples.push(take());
    verdicts.push(statusSucceeds(site));
    await site.sleep(1_000);
  }
  const fail = (message: string): never => {
    throw new Violation('status', message);
  };
  for (const { instance, samples } of nodes) {
    if (samples.every(({ isReady, readMs }) => isReady && !Number.isFinite(readMs)))
      fail(`${instance.id} is ready, but serves no reads`);
    if (samples.every(({ isReady, readMs }) => !isReady && readMs < promptMs))
      fail(`${instance.id} serves reads, but is not ready`);
    if (samples.every(({ isReady, hasPong }) => isReady !== hasPong))
      fail(`PING and the readiness probe of ${instance.id} disagree`);
  }
  const servedMs = Math.max(...site.running.map((one) => one.servedMs));
  if (!verdicts.includes(false) && servedMs < startMs) fail('the status succeeds, but no write does');
  if (!verdicts.includes(true) && servedMs > site.scheduler.nowMs - promptMs && !statusSucceeds(site))
    fail('writes succeed, but the status fails');
}

/** Whether `dcache-client status` would exit with 0. */
function statusSucceeds({ running }: Site): boolean {
  const views = running.map(({ status }) => status);
  return findClusterFault(views[0]?.servers ?? [], views) === undefined;
}

/** Returns a function that reads the readiness probe, and sends a PING and a read. Their results arrive later. */
function samplerOf({ scheduler }: Site, instance: Instance): () => Sample {
  const server = instance.server!;
  const client = new RedisClient(scheduler, { process: instance.process!, node: server }, 'node-redis');
  return () => {
    const sample = { isReady: instance.isReady, hasPong: false, readMs: Number.POSITIVE_INFINITY };
    const sentMs = scheduler.nowMs;
    const ping = async (): Promise<void> => {
      const [reply] = await client.send(['PING', 'pong']);
      sample.hasPong = String(reply) === 'pong' && scheduler.nowMs - sentMs < promptMs;
    };
    const read = async (): Promise<void> => {
      await server.replica.requests.read(utf8('probe'), { level: ReadLevel.linearizable });
      sample.readMs = scheduler.nowMs - sentMs;
    };
    void Promise.allSettled([ping(), read()]);
    return sample;
  };
}
