import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DownList } from './down-list.ts';

test("a higher version wins, and among equal versions, the leader's", () => {
  const list = new DownList(() => 'c');
  const merged = (version: number, name: string, isFromLeader: boolean): string => {
    list.merge({ version, nodes: [{ name, isReplaced: false }] }, isFromLeader);
    return list.record.nodes[0]!.name;
  };
  const names = [merged(2, 'a', false), merged(2, 'b', false), merged(1, 'c', true), merged(2, 'd', true)];
  assert.deepEqual(names, ['a', 'a', 'a', 'd']);
});
