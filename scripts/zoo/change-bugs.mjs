// Bugs of watches and near caches. The simulation of whole nodes and their applications finds them.

/** A small cluster that keeps serving, so that the faults of the clients matter. */
const steady = { size: 3, isDurable: false, isRestless: false, faults: ['network'] };

export const changeBugs = [
  {
    name: 'forgets-what-it-dropped',
    story: 'a watch from a position that is no longer in the ring gets the remaining changes, as if none were missing',
    file: 'server/replica/watch/change-ring.ts',
    edits: [['this.#droppedThrough = oldest.last;', '']],
  },
  {
    name: 'drops-one-at-the-edge',
    story: 'a watch that searches its position skips the first change of a segment',
    file: 'server/replica/watch/change-ring.ts',
    edits: [
      [
        'isBefore(position, positionOf(change))) return address;',
        'isBefore(position, positionOf(change))) return address === (this.#firstSegmentNumber + segmentIndex) * this.#segmentBytes ? next : address;',
      ],
    ],
  },
  {
    name: 'position-before-the-change',
    story: 'the position of a change is the position before it, so that another node sends the change again',
    file: 'server/replica/watch/watch-service.ts',
    edits: [['count: place + 1', 'count: place']],
  },
  {
    name: 'watch-forgets-a-snapshot',
    story: 'a snapshot replaces the state, and watches are not told',
    file: 'server/replica/watch/change-feed.ts',
    edits: [['this.#ring.restart(change.index);', ';']],
  },
  {
    name: 'acknowledges-before-caches-forget',
    story: 'a write is applied while near caches still hold the key',
    file: 'server/log/write-batcher.ts',
    edits: [['if (admission.cleared)', 'if (false)']],
  },
  {
    name: 'keeps-what-is-being-written',
    options: steady,
    story: 'a near cache may keep a key while a write of it is in progress',
    file: 'server/replica/near/near-caches.ts',
    edits: [[' || this.#pendingWrites.has(name))', ')']],
  },
  {
    name: 'caches-before-it-knows-all-writes',
    story: 'a near cache may keep a key before earlier, unchecked writes are applied',
    file: 'server/replica/near/near-caches.ts',
    edits: [['!this.#isSettled || ', '']],
  },
  {
    name: 'near-lease-from-the-answer',
    options: steady,
    story: 'a near cache counts its lease from the response instead of the request',
    file: 'client/near/near-lease.ts',
    edits: [['this.#near.extend(sentAt, leaseMs);', 'this.#near.extend(this.#near.now(), leaseMs);']],
  },
  {
    name: 'forgets-a-closed-cache',
    story: 'after a near cache loses its connection, its keys are ignored although its lease is still valid',
    file: 'server/replica/near/near-caches.ts',
    edits: [['if (leaseLeftMs === 0)', 'if (true)']],
  },
  {
    name: 'near-misses-a-compaction',
    isSlow: true,
    story: 'a near cache keeps its entries when its watch reports missing changes',
    file: 'client/near/near-watch.ts',
    edits: [['hasGap || ', '']],
  },
  {
    name: 'keeps-a-late-answer',
    options: steady,
    story: 'a near cache keeps a response that was in flight when the key was invalidated',
    file: 'client/near/near.ts',
    edits: [['entry.revision < fill.minRevision', 'false']],
  },
].map((bug) => ({ ...bug, simulation: bug.isSlow ? 'long' : 'driver' }));
