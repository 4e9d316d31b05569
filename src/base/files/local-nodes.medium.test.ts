import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { proofOf, registeredNodes } from './local-nodes.ts';

const skip = process.getuid === undefined && 'this system has no user ids';

test("another user's entry counts only with a proof of the secret for its own address", { skip }, async (t) => {
  const parent = mkdtempSync(join(tmpdir(), 'dcache-entries-'));
  t.after(() => rmSync(parent, { recursive: true }));
  // Clients of other tests must not find these entries.
  process.env['TMPDIR'] = parent;
  const directory = mkdtempSync(join(parent, 'dcache-nodes-'));
  const place = { address: '127.0.0.1:1', questions: { port: 1, key: 'key' } };
  const entries = {
    copied: [proofOf('secret', { ...place, address: '127.0.0.1:2' })],
    none: [],
    right: [proofOf('earlier', place), proofOf('secret', place)],
    wrong: [proofOf('guess', place)],
  };
  for (const [cwd, proofs] of Object.entries(entries))
    writeFileSync(join(directory, cwd), JSON.stringify({ ...place, pid: process.pid, cwd, dataDir: parent, proofs }));
  const found = async (secret: string | undefined): Promise<string[]> =>
    (await registeredNodes(secret)).flatMap(({ cwd, dataDir }) => (dataDir === parent ? [cwd] : [])).sort();

  assert.deepEqual(await found(undefined), Object.keys(entries));
  const otherUser = process.getuid!() + 1;
  t.mock.method(process as Required<typeof process>, 'getuid', () => otherUser);
  assert.deepEqual(await found('secret'), ['right']);
  assert.deepEqual(await found(undefined), []);
});
