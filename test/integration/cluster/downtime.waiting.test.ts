import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { type Clock, systemClock, utf8 } from '#base';
import { Client } from '#client';
import { CommandType, ReadLevel } from '#protocol';
import { Server } from '#server';
import { eventually, freePort, temporaryDirectory, until } from '#testing';

const minute = 60_000;
const day = 1_440 * minute;

/** The system clock, moved ahead by this time. */
const ahead = (byMs: number): Clock => ({ ...systemClock, wallMs: () => systemClock.wallMs() + byMs });

/** Runs `run` with a cluster of durable nodes. Each call of `start` restarts them with new clocks. */
async function cluster(
  count: number,
  run: (start: (clocks: readonly Clock[]) => Promise<readonly Server[]>) => Promise<void>,
): Promise<void> {
  const folder = temporaryDirectory('dcache-downtime-');
  const ports: number[] = [];
  for (let i = 0; i < count; i++) ports.push(await freePort());
  const seeds = ports.map((port) => `127.0.0.1:${port}`);
  let servers: Server[] = [];
  try {
    await run(async (clocks) => {
      await Promise.all(servers.map((server) => server.stop()));
      servers = clocks.map((clock, i) => {
        const common = { id: `n${i}`, grpc: true, rpcPort: 0, addr: seeds[i]!, inMemory: false, join: seeds };
        return new Server({ ...common, dataDir: join(folder, `n${i}`), bootstrap: i === 0 }, { clock });
      });
      await Promise.all(servers.map((server) => server.start()));
      await until('all are ready and vote', () =>
        servers.every((server) => server.isReady && server.servers().filter(isVoter).length === count),
      );
      return servers;
    });
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

const isVoter = ({ voteStatus }: { readonly voteStatus: string }): boolean => voteStatus === 'Voter';

const set = (server: Server, key: string, ttlMs: number): Promise<unknown> =>
  server.write({ type: CommandType.set, key: utf8(key), value: utf8('v'), ttlMs, flags: 0 });

async function has(server: Server, key: string, level: ReadLevel): Promise<boolean> {
  return (await server.read(utf8(key), { level })) !== undefined;
}

for (const count of [1, 3])
  test(`keys that expire while ${count === 1 ? 'the only node is' : 'all nodes are'} down are missing after the restart, others are not`, () =>
    cluster(count, async (start) => {
      const [first] = await start(Array.from({ length: count }, () => ahead(0)));
      await set(first!, 'short', 10 * minute);
      await set(first!, 'long', 30 * minute);
      const servers = await start(Array.from({ length: count }, () => ahead(20 * minute)));
      for (const server of servers)
        for (const level of [ReadLevel.local, ReadLevel.linearizable, ReadLevel.lease]) {
          assert.equal(await has(server, 'short', level), false, level);
          assert.equal(await has(server, 'long', level), true, level);
        }
    }));

test('a single node whose clock is a day ahead after a restart expires nothing, even as the leader', () =>
  cluster(3, async (start) => {
    const [first] = await start([ahead(0), ahead(0), ahead(0)]);
    await set(first!, 'k', 60 * minute);
    const servers = await start([ahead(day), ahead(0), ahead(0)]);
    const wrong = servers[0]!;
    await using client = new Client({ address: wrong.rpcAddr });
    // Immediately after the start, the leadership transfer may fail, so it is repeated.
    await eventually('it leads', async () => {
      if (wrong.status().role !== 'leader') await client.admin.transferLeadership('n0');
      return wrong.status().role === 'leader';
    });
    await set(wrong, 'other', 0);
    for (const server of servers) assert.equal(await has(server, 'k', ReadLevel.linearizable), true);
  }));
