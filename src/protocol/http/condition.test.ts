import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConditionType } from '../command.ts';
import { DcacheError } from '../errors.ts';
import { judgeRead, parseReadConditions, parseWriteCondition } from './condition.ts';

function codeOf(run: () => unknown): string {
  try {
    run();
  } catch (error) {
    assert.ok(error instanceof DcacheError);
    return error.code;
  }
  return 'none';
}

/** The result of reading a value with revision 7. */
const read = (match: string | undefined, noneMatch: string | undefined): string =>
  judgeRead(parseReadConditions(match, noneMatch), 7);

test('a read accepts If-None-Match with a list of ETags, which are compared weakly, or * (RFC 9110 §13.1.2)', () => {
  for (const header of [
    '"7"',
    'W/"7"',
    '*',
    ' * ',
    '"1", "7"',
    '"1","7"',
    '"7",',
    ', "1" ,\t"7"',
    '"a,b", "7"',
    'W/"x", W/"7"',
  ])
    assert.equal(read(undefined, header), 'unchanged', header);
  for (const header of ['"1"', '"07"', '"70"', '"a,*,7"', '"*"', '"\xff"', '""', 'W/"70"'])
    assert.equal(read(undefined, header), 'found', header);
});

test('a read accepts If-Match with a list of ETags, which are compared strongly, or * (RFC 9110 §13.1.1)', () => {
  for (const header of ['"7"', '*', '"1", "7"', 'W/"7", "7"']) assert.equal(read(header, undefined), 'found', header);
  for (const header of ['"1"', 'W/"7"', '"1", W/"7"', '"07"', '"a,*,7"'])
    assert.equal(read(header, undefined), 'failed', header);
});

test('if a read has both, If-Match is evaluated first (RFC 9110 §13.2.2)', () => {
  assert.equal(read('"7"', '"7"'), 'unchanged');
  assert.equal(read('"7"', '"1"'), 'found');
  assert.equal(read('"1"', '"7"'), 'failed');
  assert.equal(read('*', '*'), 'unchanged');
});

test('an invalid list of ETags is refused, for reads and writes', () => {
  for (const header of [
    '',
    ' ',
    ',',
    '7',
    '"7',
    '7"',
    '"7" "8"',
    '"7"x',
    'w/"7"',
    'W/7',
    '*, "7"',
    '"7", *',
    '**',
    '"a b"',
    '"7", 8',
  ])
    for (const [match, noneMatch] of [
      [header, undefined],
      [undefined, header],
    ] as const) {
      assert.equal(
        codeOf(() => parseReadConditions(match, noneMatch)),
        'bad-argument',
        header,
      );
      assert.equal(
        codeOf(() => parseWriteCondition(match, noneMatch)),
        'bad-argument',
        header,
      );
    }
});

test('the error for an invalid header shows it unchanged, with what a read or write accepts', () => {
  const list = '* or a comma-separated list of quoted ETags such as "42"';
  for (const [run, message] of [
    [
      () => parseWriteCondition('7', undefined),
      'If-Match must be * or one quoted ETag such as "42" for a write, got 7',
    ],
    [() => parseWriteCondition(undefined, '7'), 'If-None-Match must be * for a write, got 7'],
    [
      () => parseWriteCondition(' ', undefined),
      'If-Match must be * or one quoted ETag such as "42" for a write, got an empty header',
    ],
    [() => parseReadConditions('"7', undefined), `If-Match must be ${list}, got "7`],
    [() => parseReadConditions(undefined, '7'), `If-None-Match must be ${list}, got 7`],
  ] as const)
    assert.throws(run, { code: 'bad-argument', message });
  const long = '7'.repeat(1_000);
  assert.throws(() => parseReadConditions(long, undefined), {
    message: `If-Match must be ${list}, got ${'7'.repeat(80)}`,
  });
});

test('a write accepts If-None-Match: *, If-Match: *, and If-Match with one ETag of this server', () => {
  assert.equal(parseWriteCondition(undefined, undefined), undefined);
  assert.deepEqual(parseWriteCondition(undefined, '*'), { type: ConditionType.absent, revision: 0 });
  assert.deepEqual(parseWriteCondition('*', undefined), { type: ConditionType.present, revision: 0 });
  for (const header of ['"42"', '"42", "42"', 'W/"1", "42"', '"another-cache", "42"'])
    assert.deepEqual(parseWriteCondition(header, undefined), { type: ConditionType.revision, revision: 42 }, header);
});

test('ETags of no possible value give a condition that is always false; several possible ones are refused, not ignored', () => {
  for (const header of ['W/"42"', '"0"', '"042"', '"x"', '""', '"9007199254740993"', '"0", W/"1"'])
    assert.deepEqual(
      parseWriteCondition(header, undefined),
      // Not 0, because a missing key has this revision.
      { type: ConditionType.revision, revision: Number.MAX_SAFE_INTEGER },
      header,
    );
  assert.equal(
    codeOf(() => parseWriteCondition('"1", "2"', undefined)),
    'bad-argument',
  );
  for (const header of ['"42"', 'W/"42"', '"1", "2"'])
    assert.equal(
      codeOf(() => parseWriteCondition(undefined, header)),
      'bad-argument',
      header,
    );
  for (const match of ['*', '"42"'])
    assert.equal(
      codeOf(() => parseWriteCondition(match, '*')),
      'bad-argument',
    );
});
