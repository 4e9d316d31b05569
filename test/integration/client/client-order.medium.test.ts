/** Compares generated concurrent calls with a sequential model, through a proxy that injects faults. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { Client } from '#client';
import { cacheServiceV1 } from '#protocol';
import { startRedis } from '#server/testing';
import { type RelayedCall, startRelay } from './call-relay.ts';
import { generate, type Outcome, SequentialModel } from './sequential-model.ts';

const scenarios = ['lost replies', 'aborts', 'failovers', 'a near cache', 'small batches', 'an old server'] as const;

/** Responds to a retry as another node would, which knows the results of the writes, but not of the reads. */
function forgetReads(call: RelayedCall): void {
  const { requestDeserialize, responseDeserialize, responseSerialize } = cacheServiceV1.batch;
  if (!requestDeserialize(call.body.subarray(5)).attempt.value) return;
  call.edit = (message) => {
    const batch = responseDeserialize(message);
    for (const result of batch.results)
      if (result.response.case?.startsWith('get')) result.response = { case: undefined };
    return responseSerialize(batch);
  };
}

for (let seed = 0; seed < Number(process.env['ORDER_SEEDS'] ?? 2 * scenarios.length); seed++) {
  const scenario = scenarios[seed % scenarios.length]!;
  test(`concurrent calls match a sequential model with ${scenario} (seed ${seed})`, async (t) => {
    const server = await startRedis({ grpc: true });
    t.after(() => server.stop());
    const random = new SeededRandom(seed);
    const faults = new SeededRandom(seed + 1_000);
    const delayed: RelayedCall[] = [];
    let aborting = new AbortController();
    const address = await startRelay(t, server.port, async (call) => {
      if (call.method === 'Batch' && scenario === 'an old server') return call.fail('method-not-allowed');
      if (call.method === 'Batch' && scenario === 'small batches' && call.body.length > 150)
        return call.fail(faults.below(2) === 0 ? 'too-large' : 413);
      if (call.method === 'Batch' && scenario === 'failovers') forgetReads(call);
      if (faults.below(4) === 0) await delayed.shift()?.forward();
      const fault = faults.below(call.method === 'Batch' ? 5 : 30);
      if (scenario === 'aborts' && fault < 3) {
        aborting.abort();
        aborting = new AbortController();
      }
      if (fault === 0 && call.method !== 'Watch') return call.loseReply();
      if (fault !== 1 || call.method === 'Watch') return call.forward();
      delayed.push(call);
      call.refuse();
    });
    const near = scenario === 'a near cache' && { near: { maxBytes: '1mb' }, address: `127.0.0.1:${server.port}` };
    await using client = new Client({ address, discover: false, timeoutMs: 60_000, attemptTimeoutMs: 60_000, ...near });

    const operations = Array.from({ length: 200 }, (_, at) => generate(random, 'k:', at * 1_000));
    const outcomes: Promise<Outcome>[] = [];
    for (const operation of operations) {
      const call = operation.run(client, random.below(4) === 0 ? { signal: aborting.signal } : {});
      outcomes.push(
        call.then(
          (result) => ({ result }),
          ({ code }) => ({ code: String(code) }),
        ),
      );
      if (random.below(8) === 0) await outcomes.at(-1 - random.below(12));
    }
    const model = new SequentialModel();
    for (const [at, outcome] of (await Promise.all(outcomes)).entries()) {
      const operation = operations[at]!;
      const allowed = [undefined, 'precondition-failed'];
      if (scenario === 'aborts') allowed.push('aborted', 'unknown-outcome');
      if (scenario === 'failovers' && operation.writes.length === 0) allowed.push('unavailable');
      assert.ok(allowed.includes(outcome.code), `call ${at} (${operation.name}) failed with ${outcome.code}`);
      model.check(operation, outcome);
    }
  });
}
