/** A node without a token gets no data from nodes with tokens, in whichever order they start or restart. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { silentLogger } from '#base';
import { CommandType } from '#protocol';
import { Server } from '#server';
import { eventually, freePort, temporaryDirectory } from '#testing';

const directory = temporaryDirectory('dcache-strangers-');
const authTokenFile = join(directory, 'tokens');
writeFileSync(authTokenFile, 'a-token-of-the-cluster-1\n');
const key = Buffer.from('session');

type Options = ConstructorParameters<typeof Server>[0];

/** A server in this process that keeps its addresses and its data directory across restarts. */
class Member {
  server: Server | undefined;
  log = '';
  readonly options: Options;

  constructor(options: Options) {
    this.options = options;
  }

  async start(more: Options = {}): Promise<void> {
    const record = (fields: object, message?: string): void => {
      this.log += `${message} ${JSON.stringify(fields, (_, value) => (value instanceof Error ? value.message : value))}\n`;
    };
    this.log = '';
    const logger = { ...silentLogger, info: record, warn: record };
    this.server = new Server({ ...this.options, ...more }, { logger, onFatal: (error) => record({ error }) });
    await this.server.start();
  }

  async stop(): Promise<void> {
    await this.server?.stop();
    this.server = undefined;
  }

  write(): Promise<unknown> {
    return this.server!.write({ type: CommandType.set, key, value: Buffer.from('Ada'), ttlMs: 0, flags: 0 });
  }
}

/** Creates three nodes that know each other's addresses. They bootstrap a cluster as soon as two of them run. */
async function createNodes(t: TestContext, inMemory: boolean): Promise<[Member, Member, Member]> {
  const addresses = [await freePort(), await freePort(), await freePort()].map((port) => `127.0.0.1:${port}`);
  const nodes: Member[] = [];
  for (const [at, addr] of addresses.entries()) {
    const dataDir = join(directory, addr.replace(':', '-'));
    const ports = { addr, rpcPort: await freePort(), join: addresses };
    nodes.push(new Member({ id: `node${at + 1}`, ...ports, http: true, bootstrapExpect: 2, inMemory, dataDir }));
  }
  t.after(() => Promise.all(nodes.map((node) => node.stop())));
  return nodes as [Member, Member, Member];
}

const rejections = (nodes: readonly Member[]): number =>
  nodes.reduce((count, { log }) => count + log.split('peer authentication failed').length - 1, 0);

/** Waits until a handshake with the stranger has failed, and checks that it shares nothing with the others. */
async function assertExcluded(stranger: Member, members: readonly Member[]): Promise<void> {
  const shareCluster = (): boolean =>
    members.some(({ server }) => server?.status().servers.some(({ id }) => id === stranger.options.id));
  await eventually('a handshake is decided', () => rejections([stranger, ...members]) > 0 || shareCluster());
  assert.ok(!shareCluster(), 'the stranger has become a member');
  for (const member of members) if (member.server?.isReady) await member.write();
  assert.equal(stranger.server!.status().entries, 0);
}

async function formCluster(members: readonly Member[], options: Options): Promise<void> {
  await Promise.all(members.map((member) => member.start(options)));
  await eventually('all vote', () =>
    members.every(
      ({ server }) =>
        server!.isReady &&
        server!.status().servers.filter(({ voteStatus }) => voteStatus === 'Voter').length === members.length,
    ),
  );
  await members[0]!.write();
}

for (const inMemory of [true, false])
  describe(inMemory ? 'in memory' : 'on disk', { concurrency: 4 }, () => {
    // The lowest name wins the bootstrap vote, so the stranger gets each name as well as each position.
    for (const strangerAt of [0, 2])
      for (const position of [0, 1, 2])
        test(`the stranger node${strangerAt + 1} starts at position ${position + 1} of a new cluster`, async (t) => {
          const nodes = await createNodes(t, inMemory);
          const stranger = nodes[strangerAt]!;
          const members = nodes.filter((node) => node !== stranger);
          for (const node of members.toSpliced(position, 0, stranger))
            await node.start(node === stranger ? {} : { authTokenFile });
          await assertExcluded(stranger, members);
        });

    // In memory, a restart of all nodes is a new cluster. `--insecure` then cannot tell who belongs to it.
    for (const restartCount of [1, 2])
      for (const isStrangerFirst of [true, false])
        for (const insecure of inMemory && restartCount === 2 ? [false] : [false, true])
          test(`the stranger starts ${isStrangerFirst ? 'before' : 'after'} ${restartCount} of 2 members restart${insecure ? ' with --insecure' : ''}`, async (t) => {
            const [stranger, ...members] = await createNodes(t, inMemory);
            const options = { authTokenFile, insecure };
            await formCluster(members, options);
            const restarted = members.slice(0, restartCount);
            await Promise.all(restarted.map((member) => member.stop()));
            if (isStrangerFirst) await stranger.start();
            for (const member of restarted) await member.start(options);
            if (!isStrangerFirst) await stranger.start();
            await assertExcluded(stranger, members);
          });

    test('tokens are added to a running cluster in two passes, and a node without them is then rejected', async (t) => {
      const nodes = await createNodes(t, inMemory);
      await formCluster(nodes, {});
      for (const insecure of [true, false])
        for (const node of nodes) {
          await node.stop();
          await node.start({ authTokenFile, insecure });
          await eventually('it has rejoined', () => node.server!.isReady && node.server!.status().entries === 1);
          await eventually('three voters', () => node.server!.status().faultTolerance?.toleratedFailures === 1);
          if (insecure && node === nodes[0]) assert.match(node.log, /accepted node\d without authentication/);
        }
      await nodes[2].stop();
      for (const node of nodes) node.log = '';
      await nodes[2].start();
      await eventually('it is rejected', () => rejections(nodes) > 0);
      assert.ok(!nodes[2].server!.isReady);
    });
  });

for (const insecure of [false, true])
  test(`a single durable node rejects a waiting stranger after a restart${insecure ? ' with --insecure' : ''}`, async (t) => {
    const [member, stranger] = await createNodes(t, false);
    const options = { authTokenFile, insecure, bootstrapExpect: 1 };
    await formCluster([member], options);
    await member.stop();
    await stranger.start({ bootstrapExpect: 0 });
    await member.start(options);
    await assertExcluded(stranger, [member]);
  });
