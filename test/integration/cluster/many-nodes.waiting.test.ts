import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '#client';
import { Server } from '#server';
import { eventually, freePort, onlyInFullRun, until } from '#testing';

test('if an autoscaler ends 13 of 25 nodes at once, among them the leader and all voters, the others serve with all data', {
  skip: onlyInFullRun,
}, async () => {
  const seed = `127.0.0.1:${await freePort()}`;
  const start = async (name: string, addr: string): Promise<Server> => {
    const server = new Server({ id: name, addr, rpcPort: 0, grpc: true, bootstrap: addr === seed, join: [seed] });
    await server.start();
    return server;
  };
  const servers = [await start('n0', seed)];
  try {
    await until('the founder is ready', () => servers[0]!.isReady);
    for (let at = 1; at < 25; at++) servers.push(await start(`n${at}`, `127.0.0.1:${await freePort()}`));
    const votersAt = (server: Server): string[] =>
      server.servers().flatMap(({ id, voteStatus }) => (voteStatus === 'Voter' ? [id] : []));
    const isFormed = (count: number) => (): boolean =>
      servers.every((server) => server.isReady && server.servers().length === count && votersAt(server).length === 5);
    await until('25 members, of which five vote', isFormed(25), 90_000);

    const voters = votersAt(servers[0]!);
    const leaving = [
      ...servers.filter((server) => voters.includes(server.status().id)),
      ...servers.filter((server) => !voters.includes(server.status().id)).slice(0, 8),
    ];
    const staying = servers.filter((server) => !leaving.includes(server));
    await using client = new Client({ address: staying.map(({ rpcAddr }) => rpcAddr), timeoutMs: 30_000 });
    for (let i = 0; i < 50; i++) await client.set(`key-${i}`, String(i));
    await Promise.all(leaving.map((server) => server.stop()));
    servers.splice(0, servers.length, ...staying);
    await until('12 members, of which five vote', isFormed(12), 60_000);
    for (let i = 0; i < 50; i++) assert.equal(Buffer.from((await client.get(`key-${i}`))!).toString(), String(i));
    await eventually('writes continue', async () => (await client.set('next', '1')) > 0);
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
});
