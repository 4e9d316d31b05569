// Bugs in how the client treats a server that stalls (docs/design/protocols.md#a-server-that-stalls). Each names the
// episode of `packages/sim/src/client/run.ts` that finds it.
const detector = 'client/dist/connection/stall-detector.js';
const link = 'client/dist/connection/link.js';
const uploadRate = 'grpc/dist/client/upload-rate.js';

export const clientBugs = [
  {
    name: 'stays-on-a-silent-server',
    story: 'calls wait for their timeout on a bad node',
    episode: 'a bad node',
    file: detector,
    edits: [['server.moveCalls();', '']],
  },
  {
    name: 'counts-any-reply',
    story: 'replies that need no leader hide the calls that a server is holding',
    episode: 'a node that is cut off',
    file: link,
    edits: [['needsLeader || this.#leaderCallCount === 0', 'true']],
  },
  {
    name: 'counts-writes-for-reads',
    story: 'completed writes hide the reads that a server is holding',
    episode: 'a node that only writes',
    file: link,
    edits: [['isWrite && this.#leaderReadCount > 0', 'false']],
  },
  {
    name: 'returns-without-a-probe',
    story: 'calls return to a node that is still bad',
    episode: 'a bad node',
    file: link,
    edits: [["result === 'failed'", 'false']],
  },
  {
    name: 'returns-after-a-late-reply',
    story: 'the reply to a write that stayed ends the avoidance',
    episode: 'a node that only writes',
    file: link,
    edits: [['moving === this.#moving', 'true']],
  },
  {
    name: 'never-returns',
    story: 'a repaired node gets no calls',
    episode: 'a bad node',
    file: 'client/dist/connection/topology.js',
    edits: [['link.probeIfDue();', ';']],
  },
  {
    name: 'moves-running-writes',
    story: 'writes are repeated although their server completes them',
    episode: 'a node that only writes',
    file: link,
    edits: [['call.isWrite && completesWrites', 'false']],
  },
  {
    name: 'moves-without-a-better-server',
    story: 'a fault that all nodes share repeats the calls',
    episode: 'a shared fault',
    file: detector,
    edits: [['{ checksBehind: undefined }', '{ checksBehind: 0 }']],
  },
  {
    name: 'ignores-the-suspects-probe',
    story: 'slow writes move although their server replies to its probe',
    episode: 'a shared fault',
    file: detector,
    edits: [["result !== 'failed'", 'false']],
  },
  {
    name: 'moves-from-a-busy-server',
    story: 'an overloaded server loses its calls because its probe is queued',
    episode: 'an overload',
    file: detector,
    edits: [['after.progress !== before.progress', 'false']],
  },
  {
    name: 'probes-for-every-call',
    story: 'each call to a distant cluster causes three probes',
    episode: 'a distant cluster',
    file: detector,
    edits: [['2 * state.patience', 'state.patience']],
  },
  {
    name: 'forgets-the-distance',
    story: 'a distant server is avoided again after each recovery',
    episode: 'a distant follower',
    file: detector,
    edits: [['Math.ceil(probeMs / checkIntervalMs)', '0']],
  },
  {
    name: 'checks-while-idle',
    story: 'an idle client runs a timer',
    episode: 'a paused application',
    file: detector,
    edits: [['this.#watched.size > 0', 'true']],
  },
  {
    name: 'interrupts-downloads',
    story: 'a large response does not count as progress',
    episode: 'a narrow link',
    file: link,
    edits: [['session?.receivedBytes ?? 0', '0']],
  },
  {
    name: 'assumes-a-fast-link',
    story: 'a slow upload moves from server to server until it fails',
    episode: 'a narrow link',
    file: uploadRate,
    edits: [['minBytesPerMs = 32', 'minBytesPerMs = 250']],
  },
  {
    name: 'never-measures-the-link',
    story: 'a large write waits for its timeout on a bad node',
    episode: 'large writes to a bad node',
    file: uploadRate,
    edits: [['requestBytes >= minMeasuredBytes', 'false']],
  },
  {
    name: 'trusts-an-old-rate',
    story: 'no large write succeeds after the link has become slow',
    episode: 'a link that becomes slow',
    file: uploadRate,
    edits: [['const measured =', 'if (!isSuccess) return; const measured =']],
  },
  {
    name: 'reuses-an-expired-session',
    story: 'the first write after a pause fails if it has to move',
    episode: 'an idle session',
    file: 'client/dist/connection/session.js',
    edits: [['nowMs - this.#usedAtMs > this.#maxIdleMs', 'false']],
  },
  {
    name: 'moves-a-write-to-a-new-session',
    story: 'a write that has moved is applied twice',
    episode: 'late copies',
    file: 'client/dist/connection/retry-rule.js',
    edits: [
      ["failure.kind === 'session-expired'", "isInDoubt) return 'new-session'; if (failure.kind === 'session-expired'"],
    ],
  },
].map((bug) => ({ ...bug, simulation: 'client' }));
