/** Which commands count as a use of a key, and so protect it from eviction. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { SeededRandom } from '#base';
import { definitions } from '#server/simulation';
import { startRedis } from '#server/testing';
import { CommandGenerator, fillCommands } from '../../fuzz/generator.ts';
import { newRedis } from '../../fuzz/newer.ts';
import { Peer } from '../../fuzz/peer.ts';
import { type Words, wordsOf } from '../../fuzz/words.ts';
import { RedisEngine } from '../support/redis-engine.ts';

const flood = Array.from({ length: 12 }, (_, at) => ['SET', `other${at}`, 'x'.repeat(5_000)]);

async function startCache(t: TestContext): Promise<Peer> {
  const server = await startRedis({ maxBytes: 50_000 });
  const peer = new Peer(server.port);
  t.after(async () => {
    peer.close();
    await server.stop();
  });
  await peer.greet(2);
  return peer;
}

async function existing(peer: Peer, keys: readonly string[]): Promise<string[]> {
  const replies = await peer.run(
    0,
    keys.map((key) => ['EXISTS', key]),
  );
  return keys.filter((_, at) => replies[at]!.text === '1');
}

test('an inspection protects no key on any path, and hides no later read', async (t) => {
  const peer = await startCache(t);
  const survives = async (commands: readonly Words[]): Promise<boolean> => {
    for (const batch of [[['FLUSHALL'], ['SET', 'key', '1']], commands, flood]) await peer.run(0, batch);
    return (await existing(peer, ['key'])).length === 1;
  };
  const script = (names: string[]): string => names.map((name) => `redis.call('${name}', 'key')`).join(' ');
  const paths: Record<string, (names: string[]) => Words[]> = {
    pipeline: (names) => names.map((name) => [name, 'key']),
    script: (names) => [['EVAL', script(names), '0']],
    transaction: (names) => [
      ['WATCH', 'key'],
      ['MULTI'],
      ['INCR', 'n'],
      ...names.map((name) => [name, 'key']),
      ['EXEC'],
    ],
    steps: (names) => names.map((name) => [name, ...Array<string>(20_000).fill('key')]),
  };
  for (const [path, commandsOf] of Object.entries(paths)) {
    assert.equal(await survives(commandsOf(['EXISTS'])), false, path);
    assert.equal(await survives(commandsOf(['EXISTS', 'MGET'])), true, path);
  }
  assert.equal(await survives([['CLIENT', 'NO-TOUCH', 'ON'], ...paths['steps']!(['MGET'])]), false);
});

test('each read protects the keys whose OBJECT IDLETIME it resets in Redis', {
  skip: !newRedis() && 'there is no Redis 8',
}, async (t) => {
  const ours = await startCache(t);
  const engine = await RedisEngine.start(1, [], newRedis());
  const redis = new Peer(engine.nodes[0]!.port);
  t.after(() => {
    redis.close();
    engine.stop();
  });
  await redis.greet(2);
  const keys = 'string1 stringa bitmap1 hash1 list1 set1 sorted-set1 geo1 hyperloglog1 stream1'.split(' ');
  await ours.run(0, fillCommands);
  const dumps = await ours.run(
    0,
    keys.map((key) => ['DUMP', key]),
  );
  const fill = [['FLUSHALL'], ...keys.map((key, at) => ['RESTORE', key, '0', dumps[at]!.text!, 'IDLETIME', '100000'])];
  // A copy is written once, whatever its type, so it has no mark yet.
  const copy = [...keys.map((key) => ['COPY', key, key, 'DB', '0']), ['FLUSHDB']];
  const generator = new CommandGenerator(new SeededRandom(1), { hasNewerOptions: true });
  const differences: string[] = [];
  let uses = 0;
  for (const command of definitions.filter(({ kind }) => kind === 'read'))
    for (let round = 0; round < 4; round++) {
      const words = wordsOf(generator.draft(command));
      if ((await redis.run(0, [...fill, words])).at(-1)!.type === '-') continue;
      const idleTimes = await redis.run(
        0,
        keys.map((key) => ['OBJECT', 'IDLETIME', key]),
      );
      const used = keys.filter((_, at) => Number(idleTimes[at]!.text) < 50_000);
      for (const batch of [fill, copy]) await ours.run(1, batch);
      for (const batch of [[words], flood]) await ours.run(0, batch);
      const kept = await existing(ours, keys);
      if (kept.join() !== used.join()) differences.push(`${words.join(' ')}: [${kept}] instead of [${used}]`);
      uses += used.length;
    }
  assert.deepEqual(differences, []);
  assert.ok(uses > 100, `${uses}`);
});
