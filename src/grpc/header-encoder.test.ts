import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { HeaderDecoder } from './core/header-decoder.ts';
import { type FixedHeader, HeaderEncoder } from './core/header-encoder.ts';
import { http2, raw, start } from './test/server.ts';

const type: FixedHeader = { name: 'content-type', value: 'application/grpc' };

/**
 * The start of the next block after these limits. The first byte of a size update has the bits 001 and five bits of the
 * size.
 */
function updatesAfter(...limits: number[]): string {
  const encoder = new HeaderEncoder();
  encoder.encode(200, [type]);
  for (const limit of limits) encoder.setTableLimit(limit);
  return Buffer.from(encoder.encode(200, [])).toString('hex');
}

test('after a reduction of the table, the next block starts with the new size, and after several ones with the smallest (RFC 7541 §4.2)', () => {
  assert.equal(updatesAfter(), '88');
  assert.equal(updatesAfter(2_048), '3fe10f88');
  assert.equal(updatesAfter(1_024), '3fe10788');
  assert.equal(updatesAfter(4_095), '3fe01f88');
  assert.equal(updatesAfter(31), '3f0088');
  assert.equal(updatesAfter(30), '3e88');
  assert.equal(updatesAfter(0), '2088');
  assert.equal(updatesAfter(0, 4_096), '203fe11f88', 'the smallest, then the last');
  assert.equal(updatesAfter(4_096), '88', 'nothing has changed');
  assert.equal(updatesAfter(65_536), '88', 'no more than the default is ever used');
  assert.equal(updatesAfter(65_536, 8_192), '3fe11f88', 'this was a reduction too');
});

test('the peer can decode all blocks, whatever its limits and whenever they change', () => {
  const random = new SeededRandom(3);
  const some = Array.from({ length: 80 }, (_, i) => ({ name: `n${i}`, value: 'v'.repeat(random.below(120)) }));
  const encoder = new HeaderEncoder();
  const decoder = new HeaderDecoder(65_536, 1_048_576);
  let fixed: FixedHeader[] = [];
  for (let round = 0; round < 5_000; round++) {
    if (random.below(20) === 0) encoder.setTableLimit([0, 100, 1_024, 2_048, 4_096, 65_536][random.below(6)]!);
    // Some lists are repeated, like those of responses.
    if (random.below(3) === 0) fixed = Array.from({ length: random.below(4) }, () => some[random.below(some.length)]!);
    const others = random.below(2) === 0 ? [] : ['other', String(round)];
    const block = encoder.encode(0, fixed, others);
    const expected = [...fixed.flatMap(({ name, value }) => [name, value]), ...others];
    assert.deepEqual(decoder.decode(Uint8Array.from(block), 0, block.length), expected);
  }
});

test('a client can use a header table of any size, and change it', async () => {
  const { port } = await start();
  for (const size of [0, 64, 1_023, 1_024, 2_048, 4_095, 4_096, 65_536]) {
    const session = http2(port, { headerTableSize: size });
    for (const next of [undefined, 512, 3_000]) {
      if (next !== undefined)
        await new Promise<void>((resolve) => session.settings({ headerTableSize: next }, () => resolve()));
      for (let i = 0; i < 3; i++) {
        const { trailers } = await raw(session, { ':path': '/test.Echo/Unary' }, Buffer.alloc(5));
        assert.equal(trailers['grpc-status'], '0', `${size}, then ${next}`);
      }
    }
    session.destroy();
  }
});
