import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planUpload, type UploadOptions, type UploadView } from './upload-plan.ts';

const position = { index: 10, stampMs: 100, revision: 5, hash: 'h' };
const head = { term: 2, leader: 'me', position, isReleased: false };
const leader = { kind: 'leader', term: 2, id: 'me', addresses: undefined } as const;
const follower = { kind: 'follower' } as const;
const idle: UploadView = { role: leader, head, entries: 'none', bufferStart: position, revision: 5, isDamaged: false };
const plan = (view: Partial<UploadView>, upload: UploadOptions = {}): string =>
  planUpload({ ...idle, ...view }, upload);

test('a leader adds a record only for entries, a new term, new addresses, a release or on demand', () => {
  assert.equal(plan({}), 'up-to-date');
  assert.equal(plan({ entries: 'some' }), 'append-entries');
  assert.equal(plan({ role: { ...leader, term: 3 } }), 'append-entries');
  assert.equal(plan({ role: { ...leader, addresses: ['a:1'] } }), 'append-entries');
  assert.equal(plan({}, { isReleased: true }), 'append-entries');
  assert.equal(plan({}, { isForced: true }), 'append-entries');
});

test('only a leader or a later write takes a release back', () => {
  const released = { head: { ...head, isReleased: true }, entries: 'some' } as const;
  assert.equal(plan(released, { isReleased: true }), 'up-to-date');
  assert.equal(plan({ ...released, role: follower }), 'up-to-date');
  assert.equal(plan({ ...released, role: follower, revision: 6 }), 'append-entries');
  assert.equal(plan(released), 'append-entries');
});

test('a snapshot replaces only an empty, damaged or provably older backup', () => {
  const outrun = { entries: 'unknown', bufferStart: { index: 11, stampMs: 100 } } as const;
  assert.equal(plan({ head: undefined, entries: 'unknown' }), 'append-snapshot');
  assert.equal(plan({ isDamaged: true }), 'append-snapshot');
  assert.equal(plan(outrun), 'append-snapshot');
  assert.equal(plan({ ...outrun, role: follower }), 'leave-to-leader');
  assert.equal(plan({ ...outrun, role: follower }, { isFailover: true }), 'append-snapshot');
  assert.equal(plan({ entries: 'unknown', role: follower }, { isFailover: true }), 'leave-to-leader');
});

test('a leader has diverged from a record that is not in its log, or that a rival has written', () => {
  assert.equal(plan({ entries: 'unknown' }), 'diverged');
  assert.equal(plan({ entries: 'unknown', bufferStart: { index: 11, stampMs: 99 } }), 'diverged');
  assert.equal(plan({ head: { ...head, leader: 'copy' } }), 'diverged');
  assert.equal(plan({ head: { ...head, term: 3 } }), 'diverged');
});
