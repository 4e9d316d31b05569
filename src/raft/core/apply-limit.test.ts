import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { MemoryLog } from '../test/memory-log.ts';
import { EntryType, localAppendThread, type Message, MessageType, makeMessage, noBytes } from './message.ts';
import { RawNode } from './raw-node.ts';

/** A follower whose writes complete only on request. It may be three entries ahead, and its log starts at index 2. */
class Follower {
  readonly node: RawNode;
  readonly #log = new MemoryLog();
  readonly #writes: Message[] = [];
  #appliedIndex = 1;

  constructor() {
    const confState = { voters: [1, 2, 3], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
    this.#log.applySnapshot({ metadata: { index: 1, term: 1, confState }, data: noBytes });
    this.#log.hardState = { term: 1, vote: 0, commit: 1 };
    const random = new SeededRandom(1);
    this.node = new RawNode({ id: 2, storage: this.#log, random, asyncStorageWrites: true, maxApplyAheadSize: 3_500 });
  }

  /** Appends an entry and learns the commit index, which is that entry by default. Returns the applied index. */
  receive({ type = EntryType.normal, bytes = 10, commit }: { type?: EntryType; bytes?: number; commit?: number } = {}) {
    const index = this.node.lastIndex;
    const entries = [{ index: index + 1, term: 1, type, data: new Uint8Array(bytes) }];
    const fields = { from: 1, term: 1, index, logTerm: 1, entries, commit: commit ?? index + 1 };
    this.node.step(makeMessage(MessageType.append, 2, fields));
    return this.#process();
  }

  /** Completes the oldest write. Returns the applied index. */
  store(): number {
    const { entries, responses } = this.#writes.shift()!;
    this.#log.append(entries);
    for (const response of responses) if (response.to === 2) this.node.step(response);
    return this.#process();
  }

  #process(): number {
    while (this.node.hasReady()) {
      const { messages, committedEntries } = this.node.ready();
      this.#writes.push(...messages.filter(({ to }) => to === localAppendThread));
      this.#appliedIndex = committedEntries.at(-1)?.index ?? this.#appliedIndex;
    }
    return this.#appliedIndex;
  }
}

test('only committed entries are applied before they are stored', () => {
  const follower = new Follower();
  assert.deepEqual([follower.receive({ commit: 1 }), follower.receive({ commit: 2 })], [1, 2]);
});

test('the state gets ahead of the disk only up to the limit, and each completed write frees a part of it', () => {
  const follower = new Follower();
  assert.deepEqual(
    Array.from({ length: 5 }, () => follower.receive()),
    [2, 3, 4, 4, 4],
  );
  assert.deepEqual([follower.store(), follower.store()], [5, 6]);
});

test('an entry above the limit is applied once it is stored', () => {
  const follower = new Follower();
  assert.deepEqual([follower.receive({ bytes: 4_000 }), follower.store()], [1, 2]);
});

test('a membership change, and all entries after it, wait until the change is stored', () => {
  const follower = new Follower();
  const change = { type: EntryType.confChangeV2, bytes: 0 };
  assert.deepEqual([follower.receive(), follower.receive(change), follower.receive()], [2, 2, 2]);
  assert.deepEqual([follower.store(), follower.store()], [2, 4]);
});

test('while the disk is full, only stored entries are applied', () => {
  const follower = new Follower();
  follower.node.setFull(true);
  assert.deepEqual([follower.receive(), follower.receive(), follower.store()], [1, 1, 2]);
  follower.node.setFull(false);
  assert.equal(follower.receive(), 4);
});
