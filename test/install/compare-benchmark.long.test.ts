/** The decisions of `npm run bench -- compare`. The benchmark itself is a step of the full run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';

const load = (name: string) => import(new URL(`../../bench/compare/${name}.mjs`, import.meta.url).href);
const { judge } = await load('verdict');
const { dimensions, generateScenarios, requiredCombinations } = await load('scenarios');
const { Traffic } = await load('traffic');

const worse = { failed: 50, hits: 85, events: 400, unready: 2_000, p99: 200, nodeCpu: 1_400, appMemory: 200 };
const usual = {
  ...{ calls: 1_000, reads: 500, failed: 0, hits: 90, events: 500, unready: 0, p99: 10 },
  ...{ nodeCpu: 1_000, appCpu: 500, nodeMemory: 100, appMemory: 100 },
};

/** The measures that are reported for these differences from `usual`. The last pair repeats. */
async function reported(pairs: (readonly [base: object, candidate: object])[], tradeOffs: object[] = []) {
  const next = () => (pairs.length > 1 ? pairs.shift() : pairs[0])!.map((changes) => ({ ...usual, ...changes }));
  return (await judge(next, tradeOffs)).regressions.map((text: string) => text.split(' ')[0]);
}

test('each measure is reported if the candidate is worse, but not if it is better', async () => {
  for (const [name, value] of Object.entries(worse)) {
    assert.deepEqual(await reported([[{}, { [name]: value }]]), [name]);
    assert.deepEqual(await reported([[{ [name]: value }, {}]]), []);
  }
});

test('a difference is not reported if it disappears, or if the base varies as much', async () => {
  assert.deepEqual(
    await reported([
      [{}, worse],
      [{}, worse],
      [{}, {}],
    ]),
    [],
  );
  assert.deepEqual(
    await reported([
      [{}, { p99: 200 }],
      [{ p99: 200 }, { p99: 900 }],
    ]),
    [],
  );
});

test('a base that fails its calls is no reference for CPU time', async () => {
  assert.deepEqual(await reported([[{ failed: 900, nodeCpu: 100 }, {}]]), []);
});

test('a trade-off covers only its own measure, up to its limit', async () => {
  const tradeOffs = [{ measure: 'p99', allows: (_: number, after: number) => after < 300 }];
  assert.deepEqual(await reported([[{}, { p99: 200, failed: 50 }]], tradeOffs), ['failed']);
  assert.deepEqual(await reported([[{}, { p99: 400 }]], tradeOffs), ['p99']);
});

test('a seed always selects the same scenarios, which cover every value of every dimension', () => {
  const scenarios: Record<string, unknown>[] = generateScenarios(5);
  assert.deepEqual(generateScenarios(5), scenarios);
  for (const [name, values] of Object.entries<unknown[]>(dimensions))
    assert.deepEqual(new Set(scenarios.map((scenario) => scenario[name])), new Set(values));
});

test('requests start although no earlier request has finished, and errors count as failed calls', async () => {
  const pending: ((error: Error) => void)[] = [];
  const call = () =>
    new Promise((_, reject) => {
      if (pending.push(reject) === 28) for (const fail of pending) fail(new Error('overloaded'));
    });
  const result = await new Traffic({ seed: 1, values: 'small', keys: 'hot' }, { get: call, set: call }).run(0.08);
  assert.deepEqual([result.calls, result.failed, result.firstError], [28, 28, 'overloaded']);
});

test('CPU time is compared only with the concurrent run', async () => {
  const slower = (nodeCpu: number) => [{ nodeCpu }, { nodeCpu: 1.4 * nodeCpu }] as const;
  assert.deepEqual(await reported([slower(1_000), slower(2_000)]), ['nodeCpu']);
});

test('lost events are reported even if the base fails more calls', async () => {
  assert.deepEqual(await reported([[{ failed: 900 }, { events: 100 }]]), ['events']);
});

test('each scenario has the nodes and the storage that its fault needs', () => {
  for (const { name, condition, nodes, storage } of generateScenarios(5)) {
    if (/leader|follower/.test(condition)) assert.equal(nodes, 3, name);
    if (/storage/.test(condition)) assert.equal(storage, 'disk', name);
  }
});

test('only reads that return a value count as hits', async () => {
  for (const value of ['value', undefined]) {
    const api = { get: () => value, set: () => 'OK' };
    const { hits } = await new Traffic({ seed: 1, values: 'small', keys: 'hot' }, api).run(0.08);
    assert.equal(hits, value ? 100 : 0);
  }
});

test('each seed has the combinations that pairwise testing would miss', () => {
  for (const seed of [1, 2, 3]) {
    const scenarios: Record<string, unknown>[] = generateScenarios(seed);
    for (const required of requiredCombinations)
      assert.ok(scenarios.some((one) => Object.entries(required).every(([name, value]) => one[name] === value)));
  }
});
