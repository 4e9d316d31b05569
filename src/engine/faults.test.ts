import assert from 'node:assert/strict';
import { test } from 'node:test';
import { classifyError } from './faults.ts';
import { MissingReplicasError } from './wire/client.ts';
import { EngineError, EngineLostError } from './wire/reply.ts';

test('an error of the engine keeps its meaning, and only a request that was certainly not applied is retried', () => {
  const inScript = ` script: ${'0a'.repeat(20)}, on @user_script:2.`;
  const inOldScript = `ERR Error running script (call to f_${'0a'.repeat(20)}): @user_script:2: @user_script: 2: -`;
  for (const [thrown, isRead, isTransient, code] of [
    [new EngineError('CLUSTERDOWN The cluster is down'), false, true, 'no-leader'],
    [new EngineError("READONLY You can't write against a read only replica."), false, true, 'no-leader'],
    [new EngineError(`READONLY You can't write against a read only replica.${inScript}`), false, true, 'no-leader'],
    [new EngineError("OOM command not allowed when used memory > 'maxmemory'."), false, false, 'full'],
    [new EngineError(`${inOldScript}OOM command not allowed.`), false, false, 'full'],
    [new EngineError('MISCONF Redis is configured to save RDB snapshots'), false, false, 'disk-full'],
    [new EngineError('BUSY Redis is busy running a script.'), true, false, 'busy'],
    [new EngineError('WRONGTYPE Operation against a key'), true, false, 'wrong-type'],
    [new EngineError("CROSSSLOT Keys in request don't hash to the same slot"), false, false, 'unsupported'],
    [new EngineLostError('closed', true), true, true, 'no-leader'],
    [new EngineLostError('closed', true), false, false, 'unknown-outcome'],
    [new EngineLostError('refused', false), false, true, 'no-leader'],
    [new MissingReplicasError('1 of 2'), false, false, 'unknown-outcome'],
    [new Error('no response within 5000 ms'), false, false, 'unknown-outcome'],
  ] as const) {
    const fault = classifyError(thrown, isRead);
    assert.deepEqual([fault.isTransient, fault.error.code], [isTransient, code], thrown.message);
  }
});

test('an error does not contain the place in a script', () => {
  // Valkey 9 does not name the script.
  for (const place of [`${'0a'.repeat(20)}, on @user_script:2.`, 'on @user_script:2.'])
    assert.equal(
      classifyError(new EngineError(`WRONGTYPE Operation against a key script: ${place}`), true).error.message,
      'Operation against a key',
    );
});
