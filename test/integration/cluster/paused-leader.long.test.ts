import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Client } from '#client';
import { eventually } from '#testing';
import { Cluster, http } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

let cluster: Cluster;

before(async () => {
  cluster = await Cluster.start(3, ['--grpc', '--resp']);
});

after(() => cluster.destroy());

for (const level of ['linearizable', 'lease']) {
  test(`a leader that was paused does not answer ${level} reads with stale values`, async () => {
    const old = await cluster.leader();
    const others = cluster.nodes.filter((node) => node !== old);
    assert.equal((await old.set('k', `before ${level}`)).status, 200);

    // The requests wait in the sockets of the paused leader, so that it processes them first.
    old.signal('SIGSTOP');
    const asked = Array.from({ length: 50 }, () =>
      http(old.rpcPort, 'GET', `/k?consistency=${level}`, { timeoutMs: 60_000 }),
    );
    await eventually('the others elect a leader', async () => {
      const views = await Promise.all(others.map((node) => node.status()));
      return views.some((view) => view.role === 'leader');
    });
    const written = await eventually('the others take a write', async () => {
      const answer = await others[0]!.set('k', `after ${level}`);
      return answer.status === 200 ? answer : undefined;
    });
    old.signal('SIGCONT');
    for (const answer of await Promise.all(asked)) {
      // An error is allowed, but not the old value.
      if (answer.status !== 200) continue;
      assert.equal(answer.text, `after ${level}`);
      assert.equal(answer.headers.etag, written.headers.etag);
    }
    await cluster.formed(3);
    assert.equal((await old.get('k', level)).text, `after ${level}`);
  });
}

test('a follower runs scripts after a pause in which its leader was elected again', async (t) => {
  const leader = await cluster.leader();
  const [paused, other] = await cluster.followers();
  const wire = new RespWire(paused!.rpcPort);
  t.after(() => wire.close());
  const count = (): Promise<string> => wire.send('EVAL', "return redis.call('incr', 'count')", '0');
  assert.equal(await count(), ':1\r\n');
  paused!.signal('SIGSTOP');
  for (const [from, to] of [
    [leader, other!],
    [other!, leader],
  ] as const) {
    await using client = new Client({ address: `127.0.0.1:${from.rpcPort}` });
    await eventually(`${to.name} leads`, async () => {
      if ((await from.status()).role === 'leader') await client.admin.transferLeadership(to.name);
      return (await to.status()).role === 'leader';
    });
  }
  paused!.signal('SIGCONT');
  await cluster.converged();
  assert.equal(await count(), ':2\r\n');
});
