import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, item, noBytes, packItems, times } from '#base';
import { type ItemFormat, RespItems } from '#protocol/commands';
import { toClientReply } from './reply-shape.ts';

test('the buffers that an application receives keep their bytes after later reads', () => {
  const { list } = CollectionType;
  const format: ItemFormat = (cursor, writer) => writer.bulk(cursor, cursor.valueAt, cursor.end);
  const valuesOf = (letter: string): Buffer[] => times(100, () => Buffer.alloc(100, letter));
  const read = (letter: string): unknown => {
    const items = valuesOf(letter).map((value) => item(noBytes, value));
    return toClientReply(new RespItems('array', format, list, items.length, packItems(items, list)), {
      hasBuffers: true,
      hasSimpleBuffers: true,
      hasStringNumbers: false,
      nestsPairs: false,
      mapPrototype: undefined,
    });
  };
  assert.equal(String([read('a'), read('b')]), String([valuesOf('a'), valuesOf('b')]));
});
