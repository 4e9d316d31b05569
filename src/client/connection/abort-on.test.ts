import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { abortOn } from './abort-on.ts';

test('a controller aborts with the reason of its source, and leaves no listener behind', () => {
  const [source, finished, running, late] = Array.from({ length: 4 }, () => new AbortController());
  abortOn(finished!, source!.signal, undefined)();
  assert.equal(getEventListeners(source!.signal, 'abort').length, 0);
  abortOn(running!, source!.signal);
  source!.abort('moved');
  abortOn(late!, source!.signal);
  assert.deepEqual(
    [finished, running, late].map((controller) => controller!.signal.reason),
    [undefined, 'moved', 'moved'],
  );
});
