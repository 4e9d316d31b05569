import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { keyName } from './call.ts';
import { KeyOrder, type Position } from './key-order.ts';

interface Call {
  readonly position: Position;
  readonly names: string[];
}

const conflicts = (one: Call, other: Call): boolean =>
  (one.position.isWrite || other.position.isWrite) && one.names.some((name) => other.names.includes(name));

test('a call is unblocked and woken exactly when no earlier call conflicts with it, in whatever order calls end', () => {
  const random = new SeededRandom(1);
  const name = (): string => ['a', 'ab', 'abc', 'ac', 'b', 'c'][random.below(6)]!;
  const started = new Set<Position>();
  const order = new KeyOrder((position) => started.add(position));
  const calls: Call[] = [];
  for (let step = 0; step < 10_000; step++) {
    if (random.below(12) < calls.length) order.leave(calls.splice(random.below(calls.length), 1)[0]!.position);
    else {
      const names = Array.from({ length: 1 + random.below(3) }, name);
      const position = order.enter(names, random.below(2) === 0);
      if (position.blockedCount === 0) started.add(position);
      calls.push({ position, names });
    }
    for (const [at, call] of calls.entries()) {
      const isUnblocked = !calls.slice(0, at).some((earlier) => conflicts(earlier, call));
      assert.deepEqual(
        [call.position.blockedCount === 0, started.has(call.position)],
        [isUnblocked, isUnblocked],
        `step ${step}`,
      );
    }
  }
});

test('a key has the same name as text and as bytes', () => {
  for (const key of ['plain', 'é', '😀']) assert.equal(keyName(Buffer.from(key), key), keyName(Buffer.from(key)));
});
