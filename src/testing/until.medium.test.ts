import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, until } from './until.ts';

test('until returns the first result that is not undefined or false; 0 is a result', async () => {
  const answers = [undefined, false, undefined, 0];
  assert.equal(await until('a number', () => answers.shift()), 0);
  assert.equal(answers.length, 0);
  let asked = 0;
  assert.equal(await until('three questions', async () => ++asked === 3 && 'enough'), 'enough');
});

test('the error of until names the missing condition', async () => {
  await assert.rejects(
    until('the moon is full', () => false, 5),
    /not within 5 ms: the moon is full/,
  );
});

test('an exception in the check ends until, but not eventually', async () => {
  let tries = 0;
  const refused = (): number => {
    if (++tries < 3) throw new Error('refused');
    return tries;
  };
  await assert.rejects(until('it answers', refused), /^Error: refused$/);
  assert.equal(tries, 1);
  assert.equal(await eventually('it answers', refused), 3);
});

test('the error of eventually names the missing condition and the last exception', async () => {
  const fails = (): Promise<never> => Promise.reject(new Error('refused'));
  await assert.rejects(
    eventually('it answers', fails, 5),
    /not within 5 ms: it answers \(last error: Error: refused\)/,
  );
  await assert.rejects(
    eventually('it answers', () => undefined, 5),
    /^Error: not within 5 ms: it answers$/,
  );
});

test('until also works if a test has replaced the global timers', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] });
  let polls = 0;
  await until('three polls', () => ++polls === 3);
});

test('a check that can return null does not compile, because null would end the wait', async () => {
  // @ts-expect-error
  assert.equal(await until('it matches', () => /a/.exec('b')), null);
  // @ts-expect-error
  assert.equal(await eventually('it matches', async () => /a/.exec('b')), null);
});
