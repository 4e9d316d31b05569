import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { afterEach, test } from 'node:test';
import { parseAddress } from '#base';
import { freePort, until } from '#testing';
import {
  decodeHelloResponse,
  encodeHello,
  featureLevel,
  type GossipContact,
  HelloStatus,
  splitHandshake,
} from '../cluster/peers/handshake.ts';
import { Server } from '../node/server.ts';

const servers: Server[] = [];

afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.stop()));
});

async function start(id: string, options: { bootstrap?: boolean; join?: string[] }) {
  const addr = `127.0.0.1:${await freePort()}`;
  const server = new Server({ http: true, id, rpcPort: 0, addr, ...options });
  servers.push(server);
  await server.start();
  return { server, addr, port: Number(addr.split(':')[1]) };
}

/** Returns the answer to a node of another cluster that takes this node for one of its peers. */
async function refused(
  { rpcAddr }: Server,
  cluster: string = 'another',
): Promise<{ status: HelloStatus; gossip: GossipContact | undefined }> {
  const socket = connect(parseAddress(rpcAddr)!);
  const nonce = new Uint8Array(16);
  const [protocolMin, protocolMax, feature, name] = [1, 2, featureLevel, 'who'] as const;
  socket.write(encodeHello({ protocolMin, protocolMax, feature, cluster, from: 1, to: 2, name, nonce }));
  const parts: Buffer[] = [];
  for await (const part of socket) parts.push(part as Buffer);
  const { answer, gossip } = decodeHelloResponse(splitHandshake(Buffer.concat(parts), 0)!.body);
  return { status: answer.status, gossip };
}

test('a node reveals its name and its gossip address to another cluster only while it is alone', async () => {
  const waits = await start('n0', {});
  const gossipOf = ({ port }: { port: number }, name: string): GossipContact => ({ port, name });
  assert.deepEqual(await refused(waits.server), { status: HelloStatus.noCluster, gossip: gossipOf(waits, 'n0') });
  const founder = await start('n1', { bootstrap: true });
  const { foreignCluster: status } = HelloStatus;
  assert.deepEqual(await refused(founder.server), { status, gossip: gossipOf(founder, 'n1') });
  const other = await refused(founder.server, founder.server.status().cluster);
  assert.deepEqual(other, { status: HelloStatus.otherNode, gossip: undefined }, 'one of its own needs no meeting');
  const second = await start('n2', { join: [founder.addr] });
  await until('both are members', () => [founder, second].every(({ server }) => server.servers().length === 2));
  for (const { server } of [founder, second]) assert.deepEqual(await refused(server), { status, gossip: undefined });
});
