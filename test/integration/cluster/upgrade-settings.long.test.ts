/** Clusters whose settings have a stricter meaning in this version are upgraded under writes. */
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client } from '#client';
import { eventually, temporaryDirectory } from '#testing';
import { dcacheBin, http, Node } from '../support/harness.ts';
import { buildReleased, whyNotReleased } from '../support/released.ts';

const directory = temporaryDirectory('dcache-upgrade-settings-');
const token = 'a-token-of-the-cluster-1';
const tokenFile = join(directory, 'tokens');
writeFileSync(tokenFile, `${token}\n`);
const headers = { authorization: `Bearer ${token}` };
let building: ReturnType<typeof buildReleased> | undefined;

for (const inMemory of [true, false])
  test(`a cluster with tokens, --data-dir and --in-memory=${inMemory} loses no write in a rolling upgrade`, {
    skip: whyNotReleased(),
  }, async (t) => {
    building ??= buildReleased(directory);
    const nodes: Node[] = [];
    const dataDirOf = (name: string): string => join(directory, `${name}-${inMemory}`);
    t.after(() => Promise.all(nodes.map((node) => node.kill())));
    for (const name of ['node1', 'node2', 'node3']) {
      const flags = ['--auth-token-file', tokenFile, `--in-memory=${inMemory}`, '--data-dir', dataDirOf(name)];
      nodes.push(Object.assign(await Node.create(name, flags), { bin: (await building).server }));
    }
    const joins = ['--bootstrap-expect', '3', '--join', nodes.map(({ serfAddress }) => serfAddress).join()];
    const formed = (): Promise<unknown> =>
      eventually('each node is ready and sees three voters', async () => {
        const views = await Promise.all(nodes.map(({ rpcPort }) => http(rpcPort, 'GET', '/-/status', { headers })));
        return views.every(({ text }) => JSON.parse(text).isReady && text.match(/"Voter"/g)?.length === 3);
      });
    for (const node of nodes) node.start(...joins);
    await formed();

    await using client = new Client({
      address: nodes.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`),
      token,
      timeoutMs: 60_000,
    });
    let acknowledged = 0;
    let isWriting = true;
    const writing = (async () => {
      for (; isWriting; acknowledged++) await client.increment('count');
    })();
    try {
      for (const node of nodes) {
        assert.equal(await node.stop(), 0, node.output);
        node.bin = dcacheBin;
        node.start(...joins);
        await formed();
        const before = acknowledged;
        await eventually('writes continue', () => acknowledged > before + 10);
      }
    } finally {
      isWriting = false;
      await writing;
    }
    for (const { rpcPort, name, output } of nodes) {
      assert.equal(Number((await http(rpcPort, 'GET', '/count', { headers })).text), acknowledged);
      assert.equal(existsSync(dataDirOf(name)), !inMemory);
      assert.doesNotMatch(output, /peer authentication failed/);
    }
  });
