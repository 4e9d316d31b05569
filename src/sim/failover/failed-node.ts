import { type Outcome, RedisClient } from '../platform/redis-client.ts';
import { Violation } from '../violation.ts';
import { DataDirectory } from './data-directory.ts';
import type { Instance } from './instance.ts';
import type { Site } from './site.ts';

/** A client is not sent away after this time, in milliseconds. */
const settledMs = 45_000;
/** An embedded node waits at least this long for its disk, in milliseconds. */
const patienceMs = 7_000;
const faultMs = 60_000;

type Fault = (victim: Instance, others: readonly Instance[], site: Site) => void;

const hang = ({ folder }: Instance, site: Site): unknown => (folder.hangsUntilMs = site.scheduler.nowMs + faultMs);

/** The other nodes keep serving. */
const localFaults: Readonly<Record<string, Fault>> = {
  partition: (victim, _, site) => site.move([victim], site.newId()),
  'minority partition': (victim, others, site) => site.move([victim, ...others.slice(3)], site.newId()),
  'hung disk': (victim, _, site) => hang(victim, site),
};

const sharedFaults: Readonly<Record<string, Fault>> = {
  'others killed': (_, others) => others.map((other) => other.kill()),
  'others frozen': (_, others) => others.map(({ process }) => process!.pause(faultMs)),
  'all disks hung': (victim, others, site) => [victim, ...others].map((one) => hang(one, site)),
};

/**
 * A node cannot serve for a minute, and its Redis clients have no other address. A server must close a failing
 * connection only if other nodes still serve, and only at first. No write may be applied twice.
 */
export async function clientsOfFailedNode(site: Site): Promise<void> {
  const size = site.choose('size', [3, 5]);
  const isServer = site.choose('kind', ['server', 'embedded']) === 'server';
  const fault = site.choose('fault', [...Object.keys(localFaults), ...Object.keys(sharedFaults)]);
  for (let left = size; left > 0; left--) {
    const folder = new DataDirectory(site.newId(), true);
    const instance = site.start({ settings: {}, backup: 'none', folder, isServer });
    await site.until('the new instance is ready', 30_000, () => instance.isReady);
  }
  // An embedded node is more patient for a while after each change of its leader.
  await site.sleep(10_000);
  const victim = site.running[site.choose('role', ['leader', 'follower']) === 'leader' ? 0 : 1]!;
  const others = site.running.filter((one) => one !== victim);
  const connect = (): RedisClient =>
    new RedisClient(site.scheduler, { process: victim.process!, node: victim.server! }, 'ioredis');
  const [busy, idle] = [connect(), connect()];
  const fail = (message: string): never => {
    throw new Violation('liveness', message);
  };
  let [turn, pending] = [0, 0];
  let firstErrorMs = Number.POSITIVE_INFINITY;
  const onReply = ([reply]: Outcome): void => {
    pending--;
    if (reply instanceof Error) firstErrorMs = Math.min(firstErrorMs, site.scheduler.nowMs);
  };
  const sendFor = async (ms: number): Promise<void> => {
    for (let left = ms / 250; left > 0; left--, turn++) {
      pending++;
      void busy.send(turn % 2 === 0 ? ['INCR', `n${turn}`] : ['GET', 'n0']).then(onReply);
      await site.sleep(250);
    }
  };
  await sendFor(1_000);
  const faultAtMs = site.scheduler.nowMs;
  (localFaults[fault] ?? sharedFaults[fault]!)(victim, others, site);
  // A node with a hung disk falls behind only after it has applied many entries ahead of it.
  if (fault === 'hung disk') void site.keepWriting(others[0]!, 3_000);
  // Behind a hung disk, the last read first waits for its barrier.
  const dismissedMs = fault === 'hung disk' ? 11_000 : 10_000;
  await sendFor(dismissedMs);
  const mustDismiss = isServer && fault in localFaults;
  if (mustDismiss && busy.disconnects === 0) fail('a node that cannot serve keeps a failing connection');
  if (!isServer && fault === 'hung disk' && firstErrorMs < faultAtMs + patienceMs)
    fail('an embedded node fails commands during a short stall of its disk');
  await sendFor(settledMs - dismissedMs);
  const { disconnects } = busy;
  await sendFor(faultMs - settledMs);
  if (busy.disconnects > disconnects) fail('a node keeps disconnecting a client that has no other node');
  if (!mustDismiss && disconnects > 0) fail('a connection was closed although its client had no better node');
  if (idle.disconnects > 0) fail('an idle connection was closed');

  site.move(site.running, 0);
  for (const other of others) if (!other.process) other.start();
  await site.until('the node serves again', 60_000, () => victim.isReady && pending === 0);
  const [counts] = await idle.send(['MGET', ...Array.from({ length: turn }, (_, at) => `n${at}`)]);
  if (!Array.isArray(counts)) return fail(`the last read has failed: ${String(counts)}`);
  if (counts.some((count) => Number(String(count)) > 1)) fail('a write was applied twice');
}
