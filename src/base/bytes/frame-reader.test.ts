import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../random.ts';
import { FrameReader } from './frame-reader.ts';

test('the frames do not depend on how the stream was split, and at most one is buffered', () => {
  const random = new SeededRandom(1);
  const below = (max: number): number => Math.floor(random.next() * max);
  for (let run = 0; run < 200; run++) {
    const frames = Array.from({ length: below(8) }, () => Buffer.alloc(below(40), below(256)));
    const stream = Buffer.concat(
      frames.map((frame) => {
        const length = Buffer.alloc(4);
        length.writeUInt32BE(frame.length);
        return Buffer.concat([length, frame]);
      }),
    );
    const found: Buffer[] = [];
    const reader = new FrameReader(
      100,
      (bytes, start, end) => void found.push(Buffer.from(bytes.subarray(start, end))),
      assert.fail,
    );
    for (let at = 0; at < stream.length;) {
      const size = 1 + below(20);
      reader.push(stream.subarray(at, at + size));
      assert.ok(reader.heldBytes < 44);
      at += size;
    }
    assert.deepEqual(found, frames);
  }
});

test('the maximum length can change between frames, and a longer frame is refused when its length arrives', () => {
  const lengths: number[] = [];
  const reader: FrameReader = new FrameReader(
    1,
    (_, start, end) => {
      lengths.push(end - start);
      reader.maxBytes = 3;
    },
    (message) => new RangeError(message),
  );
  reader.push(Buffer.from([0, 0, 0, 1, 9, 0, 0, 0, 3, 1, 2, 3]));
  assert.deepEqual(lengths, [1, 3]);
  assert.throws(() => reader.push(Buffer.from([0, 0, 0, 4])), {
    name: 'RangeError',
    message: /4 bytes; the limit is 3/,
  });
});
