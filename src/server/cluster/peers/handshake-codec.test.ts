import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BytesError } from '#base';
import { boundaryIntegers, boundaryTexts, toCharacter } from '#testing';
import {
  decodeHello,
  decodeHelloResponse,
  encodeHello,
  encodeHelloResponse,
  encodeResponseFields,
  HelloStatus,
  peerPreface,
  splitHandshake,
} from './handshake.ts';

const integer = fc.oneof(fc.constantFrom(...boundaryIntegers), fc.maxSafeNat());
const text = fc.oneof(fc.constantFrom(...boundaryTexts), fc.string({ unit: fc.nat().map(toCharacter) }));
const plain = { noNullPrototype: true } as const;
const nonce = fc.uint8Array({ maxLength: 32, size: 'max' });
const time = fc.option(fc.record({ wallMs: integer, logMs: integer }, plain), { nil: undefined });
const [u8, u16] = [fc.nat(0xff), fc.nat(0xffff)];
const tooLong = 'x'.repeat(1_024);
const anyText = fc.oneof({ arbitrary: text, weight: 4 }, { arbitrary: fc.constant(tooLong), weight: 1 });

test('a hello is decoded as it was encoded, or the encoder refuses it', async () => {
  const hello = fc.record(
    {
      protocolMin: u8,
      protocolMax: u8,
      feature: u16,
      cluster: anyText,
      from: integer,
      to: integer,
      name: text,
      nonce,
      time,
    },
    plain,
  );
  await fc.assert(
    fc.property(hello, (one) => {
      if (one.cluster === tooLong) return assert.throws(() => encodeHello(one), BytesError);
      assert.deepEqual(decodeHello(splitHandshake(encodeHello(one), peerPreface.length)!.body), one);
    }),
  );
});

test('an answer is decoded as it was encoded, or the encoder refuses it', async () => {
  const status = fc.constantFrom(...Object.values(HelloStatus));
  const answers = fc.record({ status, protocol: u8, feature: u16, from: integer, message: anyText, nonce }, plain);
  const name = fc.oneof(text, fc.constant('x'.repeat(129)));
  const gossips = fc.option(fc.record({ port: fc.integer({ min: 1, max: 0xffff }), name }, plain), { nil: undefined });
  await fc.assert(
    fc.property(answers, nonce, gossips, time, (answer, proof, gossip, time) => {
      const fields = encodeResponseFields(answer);
      const encode = (): Uint8Array => encodeHelloResponse(fields, proof, gossip, time);
      if (answer.message === tooLong || gossip?.name.length === 129) return assert.throws(encode, BytesError);
      assert.deepEqual(decodeHelloResponse(splitHandshake(encode(), 0)!.body), { answer, fields, proof, gossip, time });
    }),
  );
});
