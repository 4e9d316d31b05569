import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Announcement, announcementOf, encodeTags } from './announcement.js';

const decode = (tags: Record<string, string>): Announcement => announcementOf({ tags: new Map(Object.entries(tags)) });

const golden: readonly [Partial<Announcement>, Record<string, string>][] = [
  [
    { rpcAddr: 'a:9200', raftId: 7, voterLimit: 5 },
    { rpc_addr: 'a:9200', raft_id: '7', voters: '5' },
  ],
  [{ options: ['none', '', 'KEA', ''] }, { options: 'none,,KEA,' }],
  [
    { defaultMib: 64, diskMib: 0, forcedMaxBytes: 1024 },
    { default_mib: '64', disk_mib: '0', max_bytes: '1024' },
  ],
  [
    { redisPort: 1, redisClusterPort: 2, sentinelPort: 3 },
    { 'redis-port': '1', 'redis-cluster-port': '2', 'sentinel-port': '3' },
  ],
  [
    { disk: 'volume', zone: 'b', cluster: 'c' },
    { disk: 'volume', zone: 'b', cluster: 'c' },
  ],
  [{ declinesVote: true }, { vote: 'no' }],
  [{ isStandalone: true }, { standalone: 'yes' }],
  [{ usesDiscovery: true }, { discovery: 'backup' }],
  [{ backupKeys: ['0a1b2c', 'none'] }, { keys: '0a1b2c,none' }],
  [{ hasWitness: true }, { witness: 'yes' }],
  [{ acceptsPeersOnGossipPort: true }, { peers: 'gossip' }],
  [
    { expect: 3, claim: 'x', backs: 'y' },
    { expect: '3', claim: 'x', backs: 'y' },
  ],
  [{ founder: 'asks' }, { founder: 'asks' }],
  [{ storeAccess: 'failing' }, { store: 'failing' }],
  [{ storeAccess: 'expired' }, { store: 'expired' }],
  [{ storeAccess: 'confirming' }, { store: 'expired', confirms: 'yes' }],
  [{ missing: [0, 2 ** 48] }, { missing: '0,2rrvthnxts' }],
  [{ hasLostQuorum: true }, { quorum: 'lost' }],
  [{ leads: true }, { leads: 'yes' }],
  [{ leads: false }, { leads: 'no' }],
  [{ isStopping: true }, { stops: 'yes' }],
  [{ requiresProofs: true }, { proof: 'required' }],
];

test('every field has the tag that other versions read and write', () => {
  for (const [fields, tags] of golden) {
    assert.deepEqual(encodeTags(fields), tags);
    assert.deepEqual(decode(tags), { ...decode({}), ...fields });
  }
  assert.deepEqual(new Set(golden.flatMap(([fields]) => Object.keys(fields))), new Set(Object.keys(decode({}))));
});

test('malformed and unknown tags mean the same as none', () => {
  const odd = { raft_id: '1.5', voters: '-1', disk: 'tape', disk_mib: 'much', cluster: '', vote: 'yes', role: 'web' };
  assert.deepEqual(decode(odd), decode({}));
  assert.deepEqual(encodeTags(decode({})), {});
});
