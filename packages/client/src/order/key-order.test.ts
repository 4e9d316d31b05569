import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@dcache/base';
import { keyName } from './call.js';
import { KeyOrder, type Place } from './key-order.js';

interface Call {
  readonly place: Place;
  readonly names: string[];
}

const conflicts = (one: Call, other: Call): boolean =>
  (one.place.isWrite || other.place.isWrite) && one.names.some((name) => other.names.includes(name));

test('a call is clear and woken exactly when no earlier call conflicts with it, in whatever order calls end', () => {
  const random = new SeededRandom(1);
  const name = (): string => ['a', 'ab', 'abc', 'ac', 'b', 'c'][random.below(6)]!;
  const started = new Set<Place>();
  const order = new KeyOrder((place) => started.add(place));
  const calls: Call[] = [];
  for (let step = 0; step < 10_000; step++) {
    if (random.below(12) < calls.length) order.leave(calls.splice(random.below(calls.length), 1)[0]!.place);
    else {
      const names = Array.from({ length: 1 + random.below(3) }, name);
      const place = order.enter(names, random.below(2) === 0);
      if (place.blocked === 0) started.add(place);
      calls.push({ place, names });
    }
    for (const [at, call] of calls.entries()) {
      const isClear = !calls.slice(0, at).some((earlier) => conflicts(earlier, call));
      assert.deepEqual([call.place.blocked === 0, started.has(call.place)], [isClear, isClear], `step ${step}`);
    }
  }
});

test('a key has the same name as text and as bytes', () => {
  for (const key of ['plain', 'é', '😀']) assert.equal(keyName(Buffer.from(key), key), keyName(Buffer.from(key)));
});
