import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestWindow } from './request-window.ts';

interface Load {
  readonly connections: number;
  /** The requests that each connection would like to have running. */
  readonly depth: number;
  /** The node's capacity, in requests per second. */
  readonly rate: number;
  /** The latency without any load. */
  readonly baseMs: number;
  readonly utilization: number;
}

const saturated: Load = { connections: 10, depth: 256, rate: 500, baseMs: 5, utilization: 1 };

/** A model of a node, on which all connections send a group of requests, wait for it and repeat. */
function makeNode() {
  let nowMs = 0;
  let utilization = 0;
  const window = new RequestWindow({ monotonicMs: () => nowMs }, () => utilization);
  /** Returns the latency and size of the last group. */
  const run = (load: Load, durationMs: number) => {
    utilization = load.utilization;
    for (const endMs = nowMs + durationMs; ;) {
      const depth = Math.min(load.depth, Math.ceil(window.size));
      const latencyMs = load.baseMs + (1_000 * load.connections * depth) / load.rate;
      nowMs += latencyMs;
      for (let i = 0; i < load.connections; i++) window.record(nowMs - latencyMs, depth, depth);
      if (nowMs >= endMs) return { latencyMs, depth };
    }
  };
  return { window, run, pass: (ms: number) => (nowMs += ms) };
}

test('a saturated node brings its latency to about half a second', () => {
  for (const connections of [1, 10, 100]) {
    const { latencyMs } = makeNode().run({ ...saturated, connections, depth: 2_000 }, 1_000 * connections * 20);
    assert.ok(latencyMs > 400 && latencyMs < 700, `${latencyMs} ms with ${connections} connections`);
  }
});

test('a node that is busy but fast does not limit deep pipelines', () => {
  assert.equal(makeNode().run({ ...saturated, connections: 50, rate: 100_000 }, 5_000).depth, 256);
});

test('a slow disk or link does not limit pipelines on an idle node', () => {
  assert.equal(makeNode().run({ ...saturated, rate: 100_000, baseMs: 900, utilization: 0.05 }, 20_000).depth, 256);
});

test('if fewer requests are no faster, the node keeps enough of them for its batches', () => {
  const slowScripts = { ...saturated, rate: 100_000, baseMs: 2_000 };
  assert.ok(makeNode().run({ ...slowScripts, connections: 1 }, 60_000).depth >= 64);
  assert.ok(makeNode().run({ ...slowScripts, connections: 1_000 }, 120_000).depth >= 2);
});

test('an idle interval does not release the backlog of a follower whose leader is saturated', () => {
  const { run } = makeNode();
  run(saturated, 30_000);
  assert.ok(run({ ...saturated, utilization: 0.1 }, 1_000).latencyMs < 800);
});

test('a busy node is prepared for a burst that it could not serve in time', () => {
  const { run } = makeNode();
  run({ ...saturated, depth: 1, baseMs: 100 }, 5_000);
  assert.ok(run(saturated, 0).latencyMs < 1_500);
});

test('the window hardly grows at the start of a spike, when many requests run and few finish', () => {
  const { window, run, pass } = makeNode();
  run(saturated, 30_000);
  const { size } = window;
  for (let i = 0; i < 3; i++) window.record(pass(300) - 700, 1, size);
  assert.ok(window.size < 1.4 * size, `${size} became ${window.size}`);
});

test('slow requests that exceed the window, such as large batches, do not enlarge it', () => {
  const { window, run, pass } = makeNode();
  run(saturated, 30_000);
  const { size } = window;
  window.record(pass(300) - 700, 10_000, 10 * size);
  assert.ok(window.size <= size, `${size} became ${window.size}`);
});

test('the limit ends after the overload even if the disk or link is slow', () => {
  const { run } = makeNode();
  run(saturated, 30_000);
  assert.equal(run({ ...saturated, rate: 100_000, baseMs: 900, utilization: 0.05 }, 60_000).depth, 256);
});

test('the limit ends soon after the overload', () => {
  const { run } = makeNode();
  run(saturated, 30_000);
  assert.equal(run({ ...saturated, rate: 100_000 }, 600).depth, 256);
});

test('the limit ends if only requests that are not measured follow the overload', () => {
  const { window, run, pass } = makeNode();
  run(saturated, 30_000);
  pass(9_000);
  assert.equal(window.allows(100), false);
  pass(1_000);
  assert.equal(window.allows(100), true);
});
