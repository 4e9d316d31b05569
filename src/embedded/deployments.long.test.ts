import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { eventually, freePort, onlyInFullRun, temporaryDirectory } from '#testing';
import { Application } from './test/application.ts';

const secret = 'a-secret-of-all-instances';
const folders = temporaryDirectory('dcache-deployments-');

const newAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`;

/** Three instances that have bootstrapped a cluster and written a key. `more` is an address at which none runs yet. */
async function startCluster(t: TestContext, { isDurable = false, more = [] as readonly string[] } = {}) {
  const addresses = [await newAddress(), await newAddress(), await newAddress()];
  const start = (listen: string, expect = 3): Application => {
    const dataDir = isDurable ? join(folders, listen.replace(':', '-')) : undefined;
    return new Application(t, { listen, peers: [...addresses, ...more], expect, secret, dataDir });
  };
  const all = addresses.map((listen) => start(listen)) as [Application, Application, Application];
  await Promise.all(all.map((one) => one.ready()));
  await all[0].call('SET', 'session', addresses[0]!);
  return {
    all,
    start,
    addresses,
    /** Starts an instance at a new address, and waits until it is ready. */
    async add(): Promise<Application> {
      addresses.push(await newAddress());
      const added = start(addresses.at(-1)!, 0);
      await added.ready();
      return added;
    },
    /** The instance takes a write, and has the first one. */
    async servesAt(one: Application): Promise<void> {
      await eventually('a write succeeds', () => one.call('INCR', 'writes').then(Boolean, () => false));
      assert.equal(await one.call('GET', 'session'), addresses[0]);
    },
  };
}

/** Two clusters that do not know each other. The younger one keeps trying `bridge`, the address of an instance that will know both. */
async function startTwoClusters(t: TestContext, isDurable: boolean) {
  const older = await startCluster(t, { isDurable });
  const second = Math.floor(Date.now() / 1_000);
  await eventually('the next second begins', () => Date.now() / 1_000 >= second + 1);
  const bridge = await newAddress();
  return { older, bridge, younger: await startCluster(t, { isDurable, more: [bridge] }) };
}

// The tests mostly wait, so some of them run at once.
describe('deployments', { concurrency: 2 }, () => {
  test('instances without a handler leave at a signal, and still end by that signal', async (t) => {
    const { all, add, servesAt } = await startCluster(t);
    const [next] = [await add(), await add(), await add()];
    for (const [at, signal] of (['SIGTERM', 'SIGINT', 'SIGHUP'] as const).entries())
      assert.equal(await all[at]!.signal(signal), signal);
    await servesAt(next);
  });

  const endings: Record<string, readonly [code: string, end: string | number]> = {
    'calls process.exit': [`process.on('SIGTERM', () => process.exit(7));`, 7],
    throws: [`process.on('SIGTERM', () => { throw new Error('a bug'); });`, 1],
    'sends the signal again if it is the only one': [
      `process.on('SIGTERM', function again() {
      if (process.listenerCount('SIGTERM') === 1) process.off('SIGTERM', again).kill(process.pid, 'SIGTERM');
    });`,
      'SIGTERM',
    ],
  };
  test('an instance leaves if its own handler ends the process', { skip: onlyInFullRun }, async (t) => {
    const peers = [await newAddress()];
    const first = new Application(t, { listen: peers[0], secret });
    await first.ready();
    for (const [name, [code, end]] of Object.entries(endings)) {
      const second = new Application(t, { listen: await newAddress(), peers, expect: 0, secret }, code);
      await second.ready();
      assert.equal(await second.signal('SIGTERM'), end, name);
      // One of two voters has no majority.
      assert.equal(await first.call('SET', name, '1'), 'OK', name);
    }
  });

  test('a handler that keeps the process running keeps its node', async (t) => {
    const one = new Application(
      t,
      { listen: await newAddress(), secret },
      `process.on('SIGHUP', () => console.log('reloads'));`,
    );
    await one.ready();
    one.send('SIGHUP');
    await eventually('the handler has run', () => one.output.includes('reloads'));
    assert.equal(await one.call('SET', 'key', '1'), 'OK');
  });

  test('when the replacement of a killed instance is ready, the cluster survives the next kill', {
    skip: onlyInFullRun,
  }, async (t) => {
    const { all, add, servesAt } = await startCluster(t);
    await all[0].signal('SIGKILL');
    const replacement = await add();
    await all[1].signal('SIGKILL');
    await servesAt(replacement);
  });

  test('after a kill, a rolling deployment and a shrinking, the last instance serves', {
    skip: onlyInFullRun,
  }, async (t) => {
    const { all, add, servesAt } = await startCluster(t);
    await all[0].signal('SIGKILL');
    const next: Application[] = [];
    for (const old of [await add(), all[1], all[2]]) {
      next.push(await add());
      await old.stop();
    }
    for (const one of next.splice(0, 2)) await one.stop();
    await servesAt(next[0]!);
  });

  test('an instance that stops right after the kill of another one leaves the third one a majority', {
    skip: onlyInFullRun,
  }, async (t) => {
    const { all, servesAt } = await startCluster(t);
    await all[0].signal('SIGKILL');
    await all[1].stop();
    await servesAt(all[2]);
  });

  // A node with a disk does not announce a leave, so its gossip ends at once.
  test('a younger cluster stops although only one of its instances has seen the older one', {
    skip: onlyInFullRun,
  }, async (t) => {
    const { older, younger, bridge } = await startTwoClusters(t, true);
    // The new instance joins the younger cluster, because the older one responds late.
    for (const one of older.all) one.send('SIGSTOP');
    const witness = older.start(bridge, 0);
    assert.equal(await witness.call('GET', 'session'), younger.addresses[0]);
    for (const one of older.all) one.send('SIGCONT');
    for (const one of [witness, ...younger.all]) {
      assert.equal(await one.ended(), 3);
      assert.match(one.output, /^error superseded .* check that peers points to/m);
    }
    await older.servesAt(older.all[1]);
  });

  for (const isDurable of [false, true]) {
    const where = isDurable ? 'on disk' : 'in memory';

    test(`when two clusters ${where} meet, the younger one stops with an error`, {
      skip: !isDurable && onlyInFullRun,
    }, async (t) => {
      const { older, younger, bridge } = await startTwoClusters(t, isDurable);
      older.start(bridge, 0);
      for (const one of younger.all) {
        assert.equal(await one.ended(), 3);
        assert.match(
          one.output,
          isDurable ? /^error superseded .* move \S+ elsewhere/m : /^error superseded .* was saved to/m,
        );
      }
      await older.servesAt(older.all[1]);
      if (!isDurable) return;
      const again = younger.start(younger.addresses[0]!);
      assert.equal(await again.ended(), 3);
      assert.match(again.output, /^error superseded dataDir/m);
    });

    test(`after a majority ${where} is gone, one command lets the last instance continue`, {
      skip: isDurable && onlyInFullRun,
    }, async (t) => {
      const { all, add, servesAt } = await startCluster(t, { isDurable });
      const forceQuorum = (): Promise<unknown> => all[2].call('CLUSTER', 'FAILOVER', 'TAKEOVER');
      await assert.rejects(forceQuorum(), /has a leader/);
      await servesAt(all[2]);
      await Promise.all([all[0].signal('SIGKILL'), all[1].signal('SIGKILL')]);
      await eventually('the command succeeds', () => forceQuorum().then(Boolean, () => false));
      await servesAt(all[2]);
      await servesAt(await add());
    });
  }
});
