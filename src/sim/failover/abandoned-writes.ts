import { encodeRespReply } from '#protocol';
import { ClientSocket } from '../platform/client-socket.ts';
import { RedisClient } from '../platform/redis-client.ts';
import { Violation } from '../violation.ts';
import { DataDirectory } from './data-directory.ts';
import type { Site } from './site.ts';

const encode = (...words: string[]): Uint8Array =>
  encodeRespReply(
    words.map((word) => Buffer.from(word)),
    2,
  );

const writes: Readonly<Record<string, (value: string) => Uint8Array>> = {
  set: (value) => encode('SET', 'key', value),
  script: (value) => encode('EVAL', 'return redis.call("SET", KEYS[1], ARGV[1])', '1', 'key', value),
};

/**
 * A client gives up on a node that is paused or cut off, and writes a newer value through another node. When the node
 * recovers, that value must stay, but a client that has kept waiting must get its write applied. So must a client
 * that has had a reply since the outage, even if it does not wait.
 */
export async function abandonedWrites(site: Site): Promise<void> {
  const { scheduler } = site;
  const place = site.choose('place', ['waiting', 'socket', 'backlog', 'forwarded']);
  const write = writes[site.choose('write', Object.keys(writes))]!;
  for (let left = 3; left > 0; left--) {
    const instance = site.start({
      settings: {},
      backup: 'none',
      folder: new DataDirectory(site.newId(), true),
      isServer: true,
    });
    await site.until('the new instance is ready', 30_000, () => instance.isReady);
  }
  const role = site.choose('role', place === 'forwarded' ? ['follower'] : ['leader', 'follower']);
  const victim = site.running.find(({ node }) => node!.replica.log.isLeader === (role === 'leader'))!;
  const other = site.running.find((one) => one !== victim)!;
  const target = { process: victim.process!, node: victim.server! };
  const ignore = (): void => {};
  const socket = new ClientSocket(scheduler, target, ignore, ignore);
  const patient = new RedisClient(scheduler, target, 'ioredis');
  const elsewhere = new RedisClient(scheduler, { process: other.process!, node: other.server! }, 'ioredis');
  // This client writes without waiting as soon as it has had a reply.
  const hasty: ClientSocket = new ClientSocket(
    scheduler,
    target,
    (reply) => {
      if (!Buffer.from(reply).includes('new')) return;
      hasty.send(() => encode('SET', 'last', 'kept'));
      hasty.abandon();
    },
    ignore,
  );
  socket.send(() => write('first'));
  await site.sleep(2_000);

  const faultMs = scheduler.between(3_500, 4_500);
  const endMs = scheduler.nowMs + faultMs;
  const connections = site.connectionsOf(victim);
  connections.retransmitted = [];
  if (place === 'socket' || place === 'backlog') victim.process!.pause(faultMs);
  else site.move([victim], site.newId());
  if (place === 'waiting') await site.sleep(1_600);
  socket.send(() => write('old'));
  if (place === 'backlog')
    for (let left = 10; left > 0; left--) socket.send(() => encode('SET', 'filler', 'x'.repeat(20_000)));
  const patientWrite = patient.send(['INCR', 'patient']);
  await site.sleep(scheduler.between(200, 1_000));
  socket.abandon();
  const [reply] = await elsewhere.send(['SET', 'key', 'new']);
  if (reply instanceof Error) throw new Violation('liveness', `the newer write has failed: ${reply.message}`);
  await site.sleep(Math.max(0, endMs - scheduler.nowMs));
  site.move(site.running, 0);
  for (const { deliver } of connections.retransmitted.splice(0)) deliver();

  const [count] = await patientWrite;
  if (count !== 1) throw new Violation('liveness', `a client that kept waiting got ${String(count)}`);
  hasty.send(() => encode('GET', 'key'));
  await site.sleep(3_000);
  const [value] = await elsewhere.send(['GET', 'key']);
  if (String(value) !== 'new')
    throw new Violation('linearizability', `an abandoned write has restored ${String(value)}`);
  const [last] = await elsewhere.send(['EXISTS', 'last']);
  if (last !== 1) throw new Violation('liveness', 'a write was dropped although its connection had been served');
}
