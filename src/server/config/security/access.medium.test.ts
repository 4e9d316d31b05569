import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { CommandType, cacheServiceV1, v1WatchRequest } from '#protocol';
import { temporaryDirectory, until } from '#testing';
import { dialPeer, type PeerSecurity } from '../../cluster/peers/peer-socket.ts';
import { Server } from '../../node/server.ts';
import { Tokens } from './tokens.ts';

const folder = temporaryDirectory('dcache-access-');
const file = join(folder, 'tokens');
const [staying, revoked] = ['staying-token-0123456789', 'revoked-token-0123456789'];
writeFileSync(file, `${staying}\n${revoked}\n`);
const server = new Server({
  id: 'node1',
  addr: '127.0.0.1:0',
  rpcPort: 0,
  bootstrap: true,
  authTokenFile: file,
  resp: true,
  http: true,
  grpc: true,
});
let port = 0;

before(async () => {
  await server.start();
  await until('the node leads', () => server.isReady);
  port = Number(server.rpcAddr.split(':').at(-1));
});

after(() => server.stop());

test('a new cluster with tokens accepts a peer only if it has one that may write', async () => {
  const { cluster, raftId } = server.status();
  const dial = (security: PeerSecurity): Promise<{ readonly isProven: boolean }> =>
    dialPeer({ host: '127.0.0.1', port }, raftId, { id: 7, name: 'node2', cluster }, undefined, security);
  const withTokens = (text: string): PeerSecurity => {
    const own = join(folder, 'own');
    writeFileSync(own, text);
    const tokens = new Tokens(own);
    return { tokenKeys: () => tokens.peerKeys };
  };
  for (const stranger of [{}, withTokens('another-token-0123456789'), withTokens(`read ${staying}`)])
    await assert.rejects(
      dial(stranger),
      /^Error: refused: peer authentication failed, because the nodes have no administrator's token in common/,
    );
  const accepted = (await dial(withTokens(staying))) as unknown as { isProven: boolean; socket: { destroy(): void } };
  assert.ok(accepted.isProven);
  accepted.socket.destroy();
});

test('a token that is revoked closes the connections, watches and streams that were opened with it, and no others', async () => {
  const ended = new Set<string>();
  const heard = new Set<string>();
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  const redis = [staying, revoked].map((token) => {
    const socket = connect(port, '127.0.0.1');
    socket.write(`AUTH ${token}\r\n`);
    socket.on('data', () => void heard.add(`redis ${token}`)).on('close', () => void ended.add(`redis ${token}`));
    return socket;
  });
  const { path, requestSerialize, responseDeserialize } = cacheServiceV1.watch;
  for (const token of [staying, revoked]) {
    const authorization = `Bearer ${token}`;
    const options = { port, path: '/-/watch?prefix=', headers: { authorization }, agent: false };
    get(options, (answer) => {
      answer.on('data', () => void heard.add(`http ${token}`)).on('error', () => {});
      answer.on('close', () => void ended.add(`http ${token}`));
    }).on('error', () => {});
    const metadata = new Metadata();
    metadata.set('authorization', authorization);
    const request = v1WatchRequest({ prefix: new Uint8Array() }, '');
    const call = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, request, metadata);
    call.on('data', () => void heard.add(`grpc ${token}`));
    call.on('error', ({ details }: { details?: string }) => void ended.add(`grpc ${token} ${details}`));
  }
  const value = { value: Buffer.from('v'), ttlMs: 0, flags: 0 } as const;
  await until('all are open', async () => {
    await server.write({ type: CommandType.set, key: Buffer.from('k'), ...value });
    return heard.size === 6;
  });
  writeFileSync(file, `${staying}\n`);
  server.reload();
  await until('those of the revoked token end', () => ended.size === 3);
  const details = 'the token for this call was revoked';
  assert.deepEqual([...ended].sort(), [`grpc ${revoked} ${details}`, `http ${revoked}`, `redis ${revoked}`]);
  redis[0]!.write('PING\r\n');
  const [pong] = (await once(redis[0]!, 'data')) as [Buffer];
  assert.equal(pong.toString(), '+PONG\r\n');
  for (const socket of redis) socket.destroy();
  client.close();
});
