/**
 * Sends generated Redis pipelines and generated calls of `dcache/client`, while the engine fails over or migrates a slot.
 * The pipelines are compared with a plain server, and the calls with a model. The seed selects the commands and the
 * change, but not how they interleave.
 */
import assert from 'node:assert/strict';
import { connect, createServer, type Socket } from 'node:net';
import { after, before, describe, type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { SeededRandom } from '#base';
import { Client } from '#client';
import { eventually, freePort, until } from '#testing';
import { EngineChanges } from '../support/engine-changes.ts';
import { PipelineGenerator, pipelineTags } from '../support/engine-pipelines.ts';
import { Node } from '../support/harness.ts';
import { engineSeeds, generatedTestServer, noRedis, RedisEngine } from '../support/redis-engine.ts';
import { RespWire } from '../support/resp-wire.ts';

const events = ['a slot migrates', 'a shard fails over', 'a server fails over', 'scripts are flushed'] as const;
type Event = (typeof events)[number];
type Server = RedisEngine['nodes'][number];

/** A transaction behind a command that has not run is discarded for the same reason. */
const hasNotRun = (reply: string): boolean =>
  /^-(EXECABORT Transaction discarded because of: )?CLUSTERDOWN/.test(reply);
const withoutScriptName = (reply: string): string => reply.replace(/ script: [^\r]*/g, '');

/**
 * Runs a pipeline on a node, and then the commands that have run on the plain server. Returns false if it is unknown
 * what has run, or if the two now have different data for another valid reason.
 */
async function comparePipeline(lines: readonly string[][], node: RespWire, plain: RespWire, event: Event) {
  const replies = await node.pipeline(lines);
  const compared: { readonly line: string[]; readonly reply: string }[] = [];
  let isComplete = true;
  let isInTransaction = false;
  for (const [at, line] of lines.entries()) {
    const [name, reply] = [line[0]!, replies[at]!];
    isInTransaction ||= name === 'WATCH' || name === 'MULTI';
    const isUnknown = /^(-UNKNOWN|\(closed\))/.test(reply);
    if (isUnknown || hasNotRun(reply)) {
      const hasSeveralKeys = line.filter((word) => word.startsWith('{')).length > 1;
      assert.ok(event.endsWith('fails over') || (event === 'a slot migrates' && hasSeveralKeys), `${line}: ${reply}`);
      // DEL can have run in some of its slots.
      isComplete = !(isUnknown || isInTransaction || name === 'DEL');
    } else if (event === 'a slot migrates' && name === 'EXEC' && reply === '*-1\r\n') {
      // The migration of a watched key aborts the transaction, as it does without a node.
      isComplete = false;
    } else compared.push({ line, reply: withoutScriptName(reply) });
    if (!isComplete) break;
    if (name === 'EXEC' || name === 'DISCARD') isInTransaction = false;
  }
  // Valkey 9.1 can stall in a long pipeline, so the plain server receives one command at a time.
  const expected: string[] = [];
  for (const { line } of compared) expected.push(await plain.send(...line));
  for (const [at, { line, reply }] of compared.entries())
    assert.deepEqual({ line, reply }, { line, reply: withoutScriptName(expected[at]!) });
  return isComplete;
}

/** Makes concurrent calls on a new key, which the client sends in batches. Returns how many results were compared. */
async function compareCalls(client: Client, key: string, random: SeededRandom): Promise<number> {
  const names = ['set', 'increment', 'increment', 'get', 'delete'] as const;
  const calls = Array.from({ length: 2 + random.below(30) }, () => names[random.below(names.length)]!);
  const results = await Promise.allSettled(
    calls.map((name, at) => (name === 'set' ? client.set(key, `${100 * at}`) : client[name](key))),
  );
  calls.push('get');
  results.push(...(await Promise.allSettled([client.get(key)])));
  let model: number | undefined;
  let count = 0;
  for (const [at, name] of calls.entries()) {
    const result = results[at]!;
    if (result.status === 'rejected') {
      if (result.reason.code === 'unknown-outcome') break;
      assert.equal(result.reason.code, 'unavailable', result.reason);
      continue;
    }
    const previous = model;
    model = { set: 100 * at, increment: (model ?? 0) + 1, get: model, delete: undefined }[name];
    const expected = name === 'delete' ? previous !== undefined : model;
    if (name !== 'set') assert.equal(`${result.value}`, `${expected}`, `call ${at} of ${calls}`);
    count++;
  }
  return count;
}

/** Starts a proxy that loses one in twenty responses, and closes their connections. Returns its address. */
async function startLossyProxy(t: TestContext, port: number, random: SeededRandom): Promise<string> {
  const sockets: Socket[] = [];
  const proxy = createServer({ noDelay: true }, (near) => {
    const far = connect({ port, host: '127.0.0.1', noDelay: true });
    sockets.push(near);
    near.on('error', () => {}).on('close', () => far.destroy());
    near.pipe(far);
    far.on('error', () => {}).on('data', (bytes) => (random.below(20) === 0 ? near.destroy() : near.write(bytes)));
  });
  const proxyPort = await freePort();
  await new Promise<void>((resolve) => proxy.listen(proxyPort, '127.0.0.1', resolve));
  t.after(() => {
    proxy.close();
    for (const socket of sockets) socket.destroy();
  });
  return `127.0.0.1:${proxyPort}`;
}

describe('pipelines and batches keep their order on an engine', { skip: noRedis }, () => {
  const engines: RedisEngine[] = [];
  const nodes: Node[] = [];
  let changes: EngineChanges;
  let plain: Server;
  /** The primary and the replica of the engine without shards. */
  let pair: Server[];

  const isLinked = async ({ wire }: Server): Promise<boolean> => /link_status:up/.test(await wire.send('INFO'));

  before(async () => {
    for (const primaries of [3, 1, 1, 1])
      engines.push(
        await RedisEngine.start(primaries, ['--cluster-allow-replica-migration', 'no'], generatedTestServer),
      );
    changes = new EngineChanges(engines[0]!);
    [plain, ...pair] = engines.slice(1).map((engine) => engine.nodes[0]!) as [Server, Server, Server];
    await pair[1]!.wire.send('REPLICAOF', '127.0.0.1', `${pair[0]!.port}`);
    await eventually('the replica is connected', () => isLinked(pair[1]!));
    for (const url of [engines[0]!.url, `redis://${pair.map(({ port }) => `127.0.0.1:${port}`)}`]) {
      const flags = ['--resp', '--grpc', '--request-timeout', '30s', '--engine', url];
      nodes.push((await Node.create(`n${nodes.length}`, flags)).start());
    }
    for (const node of nodes) await eventually('the node is ready', async () => (await node.status()).isReady);
  });

  after(async () => {
    await Promise.all(nodes.map((node) => node.kill()));
    for (const engine of engines) engine.stop();
  });

  async function cause(event: Event, random: SeededRandom): Promise<void> {
    const tag = pipelineTags[random.below(pipelineTags.length)]!;
    const [owner, primaries] = [await changes.ownerOf(tag), await changes.primaries()];
    if (event === 'a slot migrates') await changes.move(tag, primaries.filter((it) => it !== owner)[random.below(2)]!);
    else if (event === 'a shard fails over') {
      await changes.failOver(owner);
    } else if (event === 'a server fails over') {
      assert.equal(await pair[0]!.wire.send('FAILOVER'), '+OK\r\n');
      pair.reverse();
      await eventually('the former primary is a replica', () => isLinked(pair[1]!));
    } else for (const { wire } of [...primaries, pair[0]!]) await wire.send('SCRIPT', 'FLUSH');
  }

  for (const seed of engineSeeds(200, events.length)) {
    const event = events[(seed - 1) % events.length]!;
    test(`with seed ${seed}: ${event}`, async (t) => {
      const isCluster = event === 'scripts are flushed' ? seed % 8 === 0 : event !== 'a server fails over';
      const { rpcPort } = nodes[isCluster ? 0 : 1]!;
      for (const { wire } of [plain, pair[0]!, ...(await changes.primaries())]) await wire.send('FLUSHALL');
      const address = await startLossyProxy(t, rpcPort, new SeededRandom(seed));
      await using client = new Client({ address, discover: false, timeoutMs: 60_000 });
      const generator = new PipelineGenerator(new SeededRandom(seed), { isCluster });
      const callRandom = new SeededRandom(seed);
      const progress = { pipelines: 0, results: 0 };
      let isRunning = true;

      const sendPipelines = async (): Promise<void> => {
        for (; isRunning; generator.generation++) {
          const wires = [new RespWire(rpcPort), new RespWire(plain.port)] as const;
          try {
            while (isRunning && (await comparePipeline(generator.next(), ...wires, event))) progress.pipelines++;
          } finally {
            for (const wire of wires) wire.close();
          }
        }
      };
      const makeCalls = async (): Promise<void> => {
        for (let round = 0; isRunning; round++, await setTimeout(5))
          progress.results += await compareCalls(client, `{${pipelineTags[round % 4]}}call:${round}`, callRandom);
      };
      const loads = [sendPipelines(), makeCalls()].map((load) => load.finally(() => (isRunning = false)));
      const ended = Promise.allSettled(loads);
      const awaitProgress = (): Promise<unknown> => {
        const { pipelines, results } = progress;
        return until(
          'replies are compared',
          () => !isRunning || (progress.pipelines > pipelines + 3 && progress.results > results + 30),
        );
      };
      try {
        await awaitProgress();
        await cause(event, new SeededRandom(-seed));
        await awaitProgress();
      } finally {
        isRunning = false;
        await ended;
      }
      await changes.settled();
      await Promise.all(loads);
    });
  }
});
