import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteWriter, silentLogger, systemClock } from '@dcache/base';
import { CommandType } from '@dcache/protocol/commands';
import { MemoryStorage } from '@dcache/raft';
import type { Member } from '@dcache/serf';
import { CacheStateMachine, writeIdentity } from '@dcache/state';
import { oldestLevel } from '../log/feature-gate.js';
import { featureLevel } from '../peers/handshake.js';
import { resolveOptions } from '../settings/options.js';
import { Group } from './group.js';
import type { Links } from './group-options.js';

test('a founder writes its first entries before it adds a node that waits, which may run an earlier version', async () => {
  const identity = new ByteWriter();
  writeIdentity(identity, { name: 'founder', rpcAddr: 'founder:9200' });
  const tags = new Map(Object.entries({ raft_id: '2', cluster: 'c', rpc_addr: 'old:9200' }));
  const nothing = (): void => {};
  const links = {
    start: nothing,
    stop: nothing,
    send: nothing,
    ensureConnected: () => true,
    featureOf: () => oldestLevel,
  };
  const group = new Group({
    settings: resolveOptions({ id: 'founder', http: true }),
    localNode: {
      openLog: { storage: new MemoryStorage(), raftId: 1, cluster: 'c' },
      serf: { members: () => [{ name: 'old', status: 'alive', tags } as unknown as Member] },
      identity: () => identity.copy(),
      announce: nothing,
      noClusterAdvice: undefined,
    },
    makeStateMachine: (onStamp) => new CacheStateMachine({ maxBytes: 1_048_576 }, onStamp),
    connect: () => links as unknown as Links,
    observeRead: nothing,
    clock: systemClock,
    logger: silentLogger,
    onFatal: assert.ifError,
  });
  try {
    await group.start(true, async () => {
      await group.router.write({ type: CommandType.clear });
      group.linkUp(2, undefined);
      await group.router.write({ type: CommandType.clear });
      await group.router.write({ type: CommandType.raise, level: featureLevel });
    });
    assert.deepEqual([group.stateMachine.level, group.log.others()], [featureLevel, []]);
  } finally {
    group.rest();
    await group.stop();
  }
});
