import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger, utf8 } from '#base';
import { ResponsePostponed } from '#grpc';
import { defaultLimits, v1BatchCall, v1BatchRequest, v1GetRequest } from '#protocol';
import { DcacheError } from '#protocol/commands';
import { HandClock } from '#testing';
import { RequestMetrics } from '../../observe/metrics-requests.ts';
import { SlowLog } from '../../observe/slow-log.ts';
import { FakeCache } from '../../test/fake-cache.ts';
import { unaryCall } from '../../test/unary-call.ts';
import { KeyPages } from '../key-pages.ts';
import { batchCall } from './batch.ts';
import { BatchRunner } from './batch-runner.ts';

test('the calls of a batch are counted once, so not if the batch will be split or run again', async (t) => {
  const metrics = new RequestMetrics(new SlowLog(0, new HandClock(), silentLogger));
  const recorded = t.mock.method(metrics, 'recordRequest');
  const options = { handler: new FakeCache(), limits: defaultLimits, nowMs: () => 0, logger: silentLogger, metrics };
  const handle = batchCall({ ...options, pages: new KeyPages(options.handler) });
  // The call with the empty key fails before the batch runs.
  const request = v1BatchRequest(
    ['a', ''].map((key) => v1BatchCall('get', v1GetRequest(utf8(key), undefined))),
    undefined,
  );
  const call = Object.assign(unaryCall(), { request });
  const countCalls = async (failure?: Error): Promise<number> => {
    recorded.mock.resetCalls();
    if (failure) t.mock.method(BatchRunner.prototype, 'run', () => Promise.reject(failure), { times: 1 });
    await new Promise((resolve) =>
      handle(call, () => {
        resolve(undefined);
        return true;
      }),
    );
    return recorded.mock.callCount();
  };
  assert.equal(await countCalls(), 2);
  assert.equal(await countCalls(new DcacheError('too-large', 'split it')), 0);
  assert.equal(await countCalls(Object.create(ResponsePostponed.prototype)), 0);
  assert.equal(await countCalls(new DcacheError('no-leader', 'an election')), 1);
  assert.deepEqual(
    [...metrics.errors()].filter(({ code }) => code !== 'bad-argument').map(({ code, count }) => [code, count]),
    [['no-leader', 1]],
  );
});
