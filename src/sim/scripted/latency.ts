import { ReplyReader } from '#server/simulation';
import { ClientSocket } from '../platform/client-socket.ts';
import type { Scheduler } from '../scheduler.ts';
import { ScriptedCluster, type ScriptedMember, type ScriptedOptions } from './cluster.ts';

export interface LatencyOptions extends ScriptedOptions {
  readonly workload: 'set' | 'script' | 'page';
  /** The nodes that are called. Default: a follower. */
  readonly at?: 'leader' | 'follower' | 'all';
  /** Default 20. */
  readonly calls?: number;
  /** Random arrivals per second. Default: one caller, which waits for each reply. */
  readonly rate?: number;
  /** Whether every node also has accelerated reads, as behind a load balancer. */
  readonly hasReaders?: boolean;
  /** The node with the two following faults. Default: the other follower. */
  readonly slow?: 'leader' | 'follower';
  readonly slowSyncMs?: number;
  /** It stops for this time in every 100 ms, as under a CPU limit. */
  readonly pauseMs?: number;
}

export interface Latency {
  readonly meanMs: number;
  readonly p99Ms: number;
  /** Of all nodes together. */
  readonly syncsPerCall: number;
}

type Send = (...words: string[]) => Promise<void>;

const counter = "return redis.call('incr', KEYS[1])";
const workloads: Record<LatencyOptions['workload'], (send: Send, user: string) => Promise<void>> = {
  set: (send, user) => send('set', user, 'v'),
  script: (send, user) => send('eval', counter, '1', `limit:${user}`),
  async page(send, user) {
    await send('get', `session:${user}`);
    await workloads.script(send, user);
    await send('get', 'page');
    await send('expire', `session:${user}`, '3600');
  },
};

/** The latency of Redis clients in virtual time. It is the same on every machine. */
export function simulateLatency(options: LatencyOptions): Promise<Latency> {
  const { workload, at = 'follower', calls = 20, rate, slowSyncMs, pauseMs } = options;
  const cluster = new ScriptedCluster(options);
  const { scheduler, members } = cluster;
  const [leader, follower, other] = members;
  return cluster.run(async () => {
    const called = { leader: [leader], follower: [follower], all: members }[at];
    const clients = called.map((member) => connect(scheduler, member));
    let users = 0;
    const call = async (send: Send): Promise<number> => {
      const startMs = scheduler.nowMs;
      await workloads[workload](send, String(users++));
      return scheduler.nowMs - startMs;
    };
    if (options.hasReaders) for (const member of members) member.keepReading();
    await cluster.sleep(30);
    for (let warmUps = 0; warmUps < 3; warmUps++) for (const client of clients) await call(client);

    const slow = options.slow === 'leader' ? leader : other;
    if (slowSyncMs) slow.syncMs = slowSyncMs;
    if (pauseMs) follower.process.clock.every(100, () => slow.process.pause(pauseMs));
    cluster.syncs = 0;
    const started: Promise<number>[] = [];
    while (started.length < calls) {
      started.push(call(scheduler.pick(clients)));
      await (rate ? cluster.sleep((-1_000 / rate) * Math.log(scheduler.between(0, 1))) : started.at(-1));
    }
    const times = (await Promise.all(started)).sort((a, b) => a - b);
    return {
      meanMs: times.reduce((sum, ms) => sum + ms) / calls,
      p99Ms: times[Math.floor(0.99 * calls)]!,
      syncsPerCall: cluster.syncs / calls,
    };
  });
}

function connect(scheduler: Scheduler, member: ScriptedMember): Send {
  const reader = new ReplyReader();
  const waiting: (() => void)[] = [];
  const receive = (chunk: Uint8Array): void => {
    const bytes = Buffer.from(chunk);
    if (/^-/m.test(String(bytes))) throw new Error(`node ${member.id} has replied ${bytes}`);
    reader.push(bytes);
    // The node ends its turn before the next command arrives.
    while (reader.next() !== undefined) scheduler.after(1e-6, waiting.shift()!);
  };
  const socket = new ClientSocket(scheduler, member, receive, () => {});
  return (...words) =>
    new Promise((resolve) => {
      waiting.push(resolve);
      const parts = words.map((word) => `$${word.length}\r\n${word}\r\n`);
      socket.send(() => Buffer.from(`*${words.length}\r\n${parts.join('')}`));
    });
}
