import assert from 'node:assert/strict';
import { test } from 'node:test';
import { statusHeaders } from './status.ts';

test('reserved names are dropped from the trailers regardless of their case', () => {
  const trailers = { 'Grpc-Status': '0', 'GRPC-MESSAGE': 'ok', 'Content-Type': 'a/b', Connection: 'close', Why: 'x' };
  const headers = statusHeaders({ code: 9, metadata: { getMap: () => trailers } });
  assert.deepEqual(headers, ['grpc-status', '9', 'why', 'x']);
});
