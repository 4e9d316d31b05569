import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { createNodeContext } from '../node/lifecycle/lifecycle.ts';
import { withoutRepeatedStacks } from './stack-filter.ts';

test('a fault that repeats is logged with its error only the first time', () => {
  const said: object[] = [];
  const logger = withoutRepeatedStacks({ ...silentLogger, warn: (fields) => void said.push(fields) });
  const errors = ['cannot write 1.log', 'cannot write 2.log', 'access denied'].map((text) => new Error(text));
  for (const err of errors) logger.warn({ err, path: 'p' }, 'failed to save');
  assert.deepEqual(said, [
    { err: errors[0], path: 'p' },
    { fault: 'cannot write 2.log', path: 'p' },
    { err: errors[2], path: 'p' },
  ]);
});

test("a node's logger repeats no stack trace", () => {
  const said: object[] = [];
  const warn = (fields: object): void => void said.push(fields);
  const { logger } = createNodeContext({ http: true }, { logger: { ...silentLogger, warn } });
  for (let at = 0; at < 2; at++) logger.warn({ err: new Error('no space') }, 'failed to save');
  assert.deepEqual(said.at(-1), { fault: 'no space' });
});
