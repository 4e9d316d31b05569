import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timeoutScale } from '#base';
import { turn } from '#testing';
import type { RespApiOptions } from '../connection/resp-api.ts';
import { HandNode, handSocket } from '../test/hand-node.ts';

/** Asks the Sentinel of node a for the master, while a quorum has not confirmed the leader yet. */
async function askForMaster(leader: string) {
  const node = new HandNode();
  const servers = ['a', 'b'].map((id) => ({ id, rpcAddr: `${id}:1` }));
  const status = { isReady: true, id: 'a', rpcAddr: 'a:1', leader, servers };
  let confirm = (): void => {};
  const readStore = () => new Promise<void>((resolve) => (confirm = resolve));
  const options = { status: () => status, portOf: () => 1, data: { ...node.server.cache, readStore } };
  const { socket, send, replies } = handSocket();
  node
    .openApi(options as unknown as RespApiOptions)
    .createSentinelApi()
    .accept(socket);
  await send('SENTINEL GET-MASTER-ADDR-BY-NAME main');
  const seen = async (): Promise<string> => {
    await turn(5);
    return socket.writableEnded ? 'closed' : replies();
  };
  return { status, seen, confirm, timeOut: () => node.clock.pass(1_000 * timeoutScale) };
}

test('a node names another master immediately, but itself only after a quorum has confirmed that', async () => {
  assert.equal(await (await askForMaster('b')).seen(), '*2 b 1');
  const { seen, confirm } = await askForMaster('a');
  assert.equal(await seen(), '');
  confirm();
  assert.equal(await seen(), '*2 a 1');
});

test('without a confirmation, a node names a new leader or sends the client to another Sentinel', async () => {
  for (const [leader, expected] of [
    ['a', 'closed'],
    ['b', '*2 b 1'],
  ] as const) {
    const { status, seen, timeOut } = await askForMaster('a');
    status.leader = leader;
    timeOut();
    assert.equal(await seen(), expected);
  }
});
