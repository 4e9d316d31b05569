import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatContentRange, parseRange, selectRange } from './range.ts';

function rangeOf(header: string, length = 10, ifRange?: string): string | undefined {
  const range = selectRange(parseRange(header, ifRange), length, /* revision */ 7);
  return range && formatContentRange(range, length);
}

test('one range is selected, and clamped to the value', () => {
  for (const [header, expected] of [
    ['bytes=0-0', '0-0'],
    ['Bytes=2-5', '2-5'],
    ['bytes=2-', '2-9'],
    [`bytes=9-${'9'.repeat(400)}`, '9-9'],
    ['bytes=-3', '7-9'],
    ['bytes=-11', '0-9'],
    ['bytes=10-', '*'],
    ['bytes=11-12', '*'],
    ['bytes=-0', '*'],
  ] as const)
    assert.equal(rangeOf(header), `bytes ${expected}/10`, header);
  assert.deepEqual([rangeOf('bytes=0-', 0), rangeOf('bytes=-1', 0)], [undefined, undefined]);
});

test('several ranges, other units and invalid ranges select the whole value', () => {
  for (const header of ['bytes=0-1,3-4', 'items=0-1', 'bytes=5-4', 'bytes=-', 'bytes=a-b', ''])
    assert.equal(rangeOf(header), undefined, header);
});

test('If-Range matches only the strong ETag of the value', () => {
  assert.equal(rangeOf('bytes=1-2', 10, '"7"'), 'bytes 1-2/10');
  for (const validator of ['"6"', 'W/"7"', 'Tue, 05 Jan 2027 09:00:00 GMT'])
    assert.equal(rangeOf('bytes=1-2', 10, validator), undefined, validator);
});
