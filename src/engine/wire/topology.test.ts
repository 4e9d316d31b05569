import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EngineNode } from './node.ts';
import { chooseTopology, noTopology, type Topology } from './topology.ts';

const [one, two, three] = ['one', 'two', 'three'].map((name) => ({ name })) as [EngineNode, EngineNode, EngineNode];
const ownView = (node: EngineNode, rank: number): Topology => ({
  ...noTopology,
  primaries: [{ node, firstSlot: 0, slots: 0 }],
  rank,
});
const primariesOf = (...views: readonly (readonly [EngineNode, Topology])[]): EngineNode[] =>
  chooseTopology(new Map(views)).primaries.map(({ node }) => node);

test('a Sentinel overrules an isolated server that still reports that it is the primary', () => {
  const isolated = [one, ownView(one, 9)] as const;
  const sentinel = [three, { ...noTopology, elected: two }] as const;
  assert.deepEqual(primariesOf(isolated, sentinel, [two, ownView(two, 1)]), [two]);
  assert.deepEqual(primariesOf(isolated, sentinel), []);
});

test('a shard that has given a slot away overrules the servers that have not heard of it', () => {
  const view = (...owners: EngineNode[]): Topology => ({ ...noTopology, isCluster: true, owners });
  assert.deepEqual(primariesOf([one, view(one, two, two)], [two, view(one, two, three)]), [one, two, three]);
});
