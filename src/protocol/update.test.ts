import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { utf8 } from '#base';
import { parseInteger } from './update.ts';

test('an integer is accepted only in its normal form, and with 64 bits', async () => {
  const near = (power: bigint) => fc.bigInt(-3n, 3n).chain((by) => fc.constantFrom(2n ** power + by, by - 2n ** power));
  const text = fc.oneof(
    fc.oneof(near(53n), near(63n), fc.bigInt(-(2n ** 65n), 2n ** 65n)).map(String),
    fc.string({ unit: fc.constantFrom(...'-+0019 .e/:'), maxLength: 4 }),
  );
  await fc.assert(
    fc.property(text, (given) => {
      const isValid = /^(0|-?[1-9]\d*)$/.test(given) && BigInt.asIntN(64, BigInt(given)) === BigInt(given);
      assert.equal(parseInteger(utf8(given)), isValid ? BigInt(given) : undefined);
    }),
    { numRuns: 2_000 },
  );
});
