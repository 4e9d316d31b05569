import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryReturn } from './memory-return.ts';

const mebibyte = 1_048_576;

test('garbage is collected when a store has become much smaller and stays so', () => {
  let collections = 0;
  const memory = new MemoryReturn(() => collections++);
  const poll = (mebibytes: number): number => {
    memory.poll(mebibytes * mebibyte);
    return collections;
  };
  assert.equal(poll(100), 0);
  assert.equal(poll(100), 0);
  assert.equal(poll(60), 0, 'it still shrinks');
  assert.equal(poll(10), 0);
  assert.equal(poll(10), 1);
  assert.equal(poll(10), 1, 'once');
  poll(30);
  assert.equal(poll(30), 1);
  poll(5);
  assert.equal(poll(5), 1, 'too little to be worth a pause');
});

test('the garbage collector of V8 can be called without a flag at the start', () => {
  const memory = new MemoryReturn();
  memory.poll(64 * mebibyte);
  memory.poll(0);
  memory.poll(0);
  assert.equal(globalThis.gc, undefined);
});

test('the collection is repeated a few times, for memory that a snapshot has held', () => {
  let collections = 0;
  const memory = new MemoryReturn(() => collections++);
  memory.poll(0, 64 * mebibyte);
  for (let i = 0; i < 10_000; i++) memory.poll(0);
  assert.equal(collections, 7);
});

test('a thread collects garbage after it has dropped many segments', () => {
  let collections = 0;
  const memory = new MemoryReturn(() => collections++);
  for (let i = 0; i < 100; i++) memory.pollDroppedBytes(i * mebibyte);
  assert.equal(collections, 3);
});

test('a log that has shrunk starts no collection while it gets entries', () => {
  let collections = 0;
  const memory = new MemoryReturn(() => collections++);
  memory.poll(0, 64 * mebibyte);
  for (let i = 0; i < 1_000; i++) memory.poll(0, mebibyte + i);
  assert.equal(collections, 0);
  for (let i = 0; i < 2; i++) memory.poll(0, mebibyte);
  assert.equal(collections, 1);
});
