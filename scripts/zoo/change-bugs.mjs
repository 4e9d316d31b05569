// Bugs of watches and near caches. The simulation of whole nodes and their applications finds them.

/** A small cluster that keeps serving, so that the faults of the clients matter. */
const steady = { size: 3, isDurable: false, isRestless: false, faults: ['network'] };

export const changeBugs = [
  {
    name: 'forgets-what-it-dropped',
    story: 'a watch from a position that is no longer in the ring gets the remaining changes, as if none were missing',
    file: 'server/dist/watch/change-ring.js',
    edits: [['this.#droppedThrough = oldest.last;', '']],
  },
  {
    name: 'drops-one-at-the-edge',
    story: 'a watch that searches its position skips the first change of a segment',
    file: 'server/dist/watch/change-ring.js',
    edits: [
      [
        'isBefore(position, positionOf(change)))\n                return address;',
        'isBefore(position, positionOf(change)))\n                return address === (this.#firstSegmentNumber + segmentIndex) * this.#segmentBytes ? next : address;',
      ],
    ],
  },
  {
    name: 'position-before-the-change',
    story: 'the position of a change is the position before it, so that another node sends the change again',
    file: 'server/dist/watch/watch-service.js',
    edits: [['count: place + 1', 'count: place']],
  },
  {
    name: 'watch-forgets-a-snapshot',
    story: 'a snapshot replaces the state, and watches are not told',
    file: 'server/dist/watch/change-feed.js',
    edits: [['this.#ring.restart(change.index);', ';']],
  },
  {
    name: 'acknowledges-before-caches-forget',
    story: 'a write is applied while near caches still hold the key',
    file: 'server/dist/log/group-commit.js',
    edits: [['if (admission.cleared)', 'if (false)']],
  },
  {
    name: 'keeps-what-is-being-written',
    options: steady,
    story: 'a near cache may keep a key while a write of it is in progress',
    file: 'server/dist/near/near-caches.js',
    edits: [[' || this.#pendingWrites.has(name))', ')']],
  },
  {
    name: 'caches-before-it-knows-all-writes',
    story: 'a near cache may keep a key before earlier, unchecked writes are applied',
    file: 'server/dist/near/near-caches.js',
    edits: [['!this.#isSettled || ', '']],
  },
  {
    name: 'near-lease-from-the-answer',
    options: steady,
    story: 'a near cache counts its lease from the response instead of the request',
    file: 'client/dist/near/near-lease.js',
    edits: [['this.#near.extend(sentAt, leaseMs);', 'this.#near.extend(this.#near.now(), leaseMs);']],
  },
  {
    name: 'forgets-a-closed-cache',
    story: 'after a near cache loses its connection, its keys are ignored although its lease is still valid',
    file: 'server/dist/near/near-caches.js',
    edits: [['if (leaseLeftMs === 0)', 'if (true)']],
  },
  {
    name: 'near-misses-a-compaction',
    isSlow: true,
    story: 'a near cache keeps its entries when its watch reports missing changes',
    file: 'client/dist/near/near-watch.js',
    edits: [['isCompacted || ', '']],
  },
  {
    name: 'keeps-a-late-answer',
    options: steady,
    story: 'a near cache keeps a response that was in flight when the key was invalidated',
    file: 'client/dist/near/near.js',
    edits: [['entry.revision < fill.minRevision', 'false']],
  },
].map((bug) => ({ ...bug, simulation: bug.isSlow ? 'long' : 'driver' }));
