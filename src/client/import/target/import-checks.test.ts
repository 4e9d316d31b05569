import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { RequestArguments } from '#protocol';
import { type Access, Wire } from '../../redis/wire.ts';
import { fenceKey } from './fence.ts';
import { checkImportReplacement } from './import-checks.ts';
import { NodeTarget } from './node-target.ts';

/** Checks `--replace` for a URL that selects database 0, against a node with the given keys in each database. */
async function checkAgainst(t: TestContext, databases: Record<number, readonly string[]>): Promise<void> {
  const rows = Object.entries(databases).map(([database, keys]) => `db${database}:keys=${keys.length},expires=0`);
  let selectedKeys: readonly string[] = [];
  const replyTo = ([name, argument]: RequestArguments): unknown => {
    if (name === 'SELECT') selectedKeys = databases[Number(argument)] ?? [];
    if (name === 'INFO') return Buffer.from(['dcache_version:1', ...rows].join('\r\n'));
    if (name === 'EXISTS') return Number(selectedKeys.includes(String(argument)));
    if (name === 'SCAN') return [Buffer.from('0'), selectedKeys.map((key) => Buffer.from(key))];
    if (name === 'TIME') return [Buffer.from('1'), Buffer.from('0')];
    return name === 'CONFIG' ? [] : 'OK';
  };
  t.mock.method(Wire, 'open', async () => ({
    call: async (...args: string[]) => replyTo(args),
    send: async (commands: readonly RequestArguments[]) => commands.map(replyTo),
    close: () => {},
  }));
  using target = await NodeTarget.open(['node:1'], {} as Access, () => {});
  await checkImportReplacement(target, 0, async () => 0);
}

test('the fence key of a killed import does not prevent --replace', async (t) => {
  await checkAgainst(t, { 0: ['copied'], 15: [fenceKey] });
});

for (const [name, databases] of Object.entries({
  'a key next to the fence key': { 15: [fenceKey, 'mine'] },
  'a single key in the database of the fence': { 15: ['mine'] },
  'a key with the name of the fence key in another database': { 3: [fenceKey] },
}))
  test(`${name} prevents --replace`, async (t) => {
    await assert.rejects(checkAgainst(t, { 0: ['copied'], ...databases }), { code: 'precondition-failed' });
  });
