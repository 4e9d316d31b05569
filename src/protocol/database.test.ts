import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import {
  type Command,
  CommandType,
  checkKey,
  databaseCount,
  databaseOf,
  databasePrefixBytes,
  defaultLimits,
  keyIn,
  keyWithoutDatabase,
  levelOf,
  librariesKey,
} from './index.ts';

test('a stored key contains its database, and the client gets its own key back', () => {
  for (const key of [utf8(''), utf8('a'), Uint8Array.of(0xff, 0xfe), keyIn(3, utf8('a'))])
    for (let database = 1; database < databaseCount; database++) {
      const stored = keyIn(database, key);
      assert.equal(databaseOf(stored), database);
      assert.deepEqual(Buffer.from(keyWithoutDatabase(stored)), Buffer.from(key));
    }
  assert.equal(Buffer.from(keyIn(1, utf8('a'))).toString('hex'), 'fffe6462feff000161', 'stored data contains this');
});

test('all other keys belong to database 0', () => {
  const stored = keyIn(15, new Uint8Array());
  for (const key of [
    utf8(''),
    utf8('db'),
    stored.subarray(0, databasePrefixBytes - 1),
    stored.with(7, 17),
    stored.with(7, 0),
  ])
    assert.equal(databaseOf(key), 0);
});

test('HTTP, gRPC and watches refuse the keys of other databases, and that of the libraries of functions', () => {
  for (const key of [keyIn(1, utf8('a')), librariesKey])
    assert.throws(() => checkKey(key, defaultLimits), /Redis databases/);
  assert.equal(
    Buffer.from(librariesKey).toString('hex'),
    'fffe6462feff00106c6962726172696573',
    'stored data contains it',
  );
});

test('a command for another database is refused until every member supports it', () => {
  const one = utf8('a');
  const other = keyIn(1, one);
  const remove = (key: Uint8Array) => ({ type: CommandType.delete, key }) as const;
  const levels: readonly (readonly [Command, number])[] = [
    [remove(one), 1],
    [remove(other), 5],
    [{ type: CommandType.transaction, checks: [], writes: [remove(one)] }, 2],
    [{ type: CommandType.transaction, checks: [], writes: [remove(one), remove(other)] }, 5],
    [{ type: CommandType.flush, database: 0 }, 5],
    [{ type: CommandType.clear }, 1],
  ];
  for (const [command, level] of levels) assert.equal(levelOf(command), level);
});
