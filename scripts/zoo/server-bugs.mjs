// Bugs outside the core: in the driver, in its log on disk, and in the server. The simulation of whole nodes finds
// them. The effects of bugs with `isSlow` appear late, so they get runs of full length.
export const serverBugs = [
  {
    name: 'lease-from-the-answer',
    story: 'a lease counts from the response of a quorum instead of the request (thesis §6.4.1)',
    file: 'raft/dist/driver.js',
    edits: [['this.lease.extend(term, sent);', 'this.lease.extend(term, this.lease.now());']],
  },
  {
    name: 'lease-outlives-a-transfer',
    story: 'a leader that transfers leadership keeps its lease',
    file: 'raft/dist/driver.js',
    edits: [['this.lease.renounce(term);', '']],
  },
  {
    name: 'breaks-its-promise-to-the-leader',
    story: 'a voter elects another leader while the lease of its leader is valid',
    file: 'raft/dist/lease.js',
    edits: [['this.silentMs < this.#durationMs ||', '']],
  },
  {
    name: 'votes-after-stepping-down',
    story: 'a leader that steps down votes while near caches still have a part of its lease',
    file: 'raft/dist/lease.js',
    simulation: 'elections',
    edits: [['|| this.lentMs > 0', '']],
  },
  {
    name: 'commits-without-a-holder',
    story: 'a leader commits an entry that a follower with a read lease lacks',
    file: 'raft/dist/core/replication.js',
    edits: [['if (member.holdsCommits)', 'if (false)']],
  },
  {
    name: 'counts-no-keys',
    story: 'a node with a read lease reads a key that an unapplied entry of its log writes',
    file: 'server/dist/lease/lease-table.js',
    edits: [['places.push(groupOf(key));', ';']],
  },
  {
    name: 'forgets-the-leases-of-followers',
    story: 'a leader that steps down votes while a follower has a read lease',
    file: 'raft/dist/lease-grants.js',
    simulation: 'usurpers',
    edits: [['promise.lend(leaseMargin * askedMs);', '']],
  },
  {
    name: 'opens-a-lease-too-early',
    story: 'a lease opens while the log has entries whose keys are not counted',
    file: 'raft/dist/read-lease.js',
    edits: [['if (applied < Math.min(this.#uncounted, this.#options.core().lastIndex))', 'if (false)']],
  },
  {
    name: 'takes-the-leaders-word',
    story: 'a job runs again when its leader has forgotten it, although its entry is still in the log',
    file: 'redis/dist/execution/sent-jobs.js',
    simulation: 'stalls',
    edits: [['await fence();', ';']],
  },
  {
    name: 'waits-for-a-forgotten-job',
    story: 'a follower waits for the result of a job that its leader has given up',
    file: 'redis/dist/execution/sent-jobs.js',
    simulation: 'calm',
    edits: [
      [
        "this.#doubt(request, this.#take(request, payload) ? 'ended' : 'doubted');",
        "if (this.#take(request, payload)) this.#doubt(request, 'ended');",
      ],
    ],
  },
  {
    name: 'restart-frees-from-the-promise',
    story: 'a restarted voter elects another leader while the lease of its leader is valid',
    file: 'raft/dist/core-loop.js',
    simulation: 'rebels',
    edits: [['if (log.initialState().hardState.term > 1)', 'if (false)']],
  },
  {
    name: 'reads-before-it-has-applied',
    story: 'a read is served when its index is known instead of when it is applied',
    file: 'raft/dist/reads.js',
    edits: [
      [
        'this.#applying.push({ index, waiters: round.waiters });',
        'this.#applying.push({ index: 0, waiters: round.waiters });',
      ],
    ],
  },
  {
    name: 'overwritten-is-lost',
    story: 'a write is reported as lost when its leader steps down, although it may still be committed',
    file: 'raft/dist/proposals.js',
    edits: [
      [
        'this.#pending.leadershipEnded(isKept ? Number.POSITIVE_INFINITY : clock.monotonicMs() + outcomeTimeoutMs);',
        "this.#pending.failAll(() => new RaftError('lost', 'the leader stepped down'));",
      ],
    ],
  },
  {
    name: 'acknowledges-another-leaders-entry',
    story: 'a write counts as applied when any entry is applied at its index',
    file: 'raft/dist/pending.js',
    edits: [['if (pending.term !== term) {', 'if (false) {']],
  },
  {
    name: 'failed-sync-is-forgotten',
    story: 'a failed sync is repeated, and the node trusts the second one (Rebello et al. 2020)',
    file: 'raft/dist/disk/segment-store.js',
    edits: [
      [
        'segment.file.writeDurably(frame, position)',
        'segment.file.writeDurably(frame, position).catch(() => segment.file.sync())',
      ],
    ],
  },
  {
    name: 'trusts-the-page-cache',
    story: 'at start, a node assumes that all data it reads is durable',
    file: 'raft/dist/disk/segment-store.js',
    edits: [
      [
        'await file.write(bytes.subarray(0, end.position + end.tornBytes), 0);\n            await syncFile(file, path);',
        ';',
      ],
    ],
  },
  {
    name: 'forgets-to-sync-the-folder',
    story: 'the directory entry of a new segment is not made durable',
    file: 'raft/dist/disk/segment-store.js',
    edits: [['await fileSystem.syncDirectory(directory);', '']],
  },
  {
    name: 'old-snapshot-goes-first',
    story: 'the old snapshot is deleted before the name of the new one is durable',
    file: 'raft/dist/disk/disk-storage.js',
    edits: [
      [
        'await this.#fileSystem.syncDirectory(this.#directory);\n        this.#snapshot = metadata;',
        'this.#snapshot = metadata;',
      ],
    ],
  },
  {
    name: 'cuts-one-frame-more',
    simulation: 'flickers',
    story: 'recovery does not erase a torn frame, so that a part of it remains after the next one',
    file: 'raft/dist/disk/segment-store.js',
    edits: [['bytes.fill(0, end.position, end.position + end.tornBytes);', '']],
  },
  {
    name: 'snapshot-forgets-the-sessions',
    story: 'a snapshot does not contain the results of earlier writes, which repeated writes need',
    file: 'state/dist/state-machine.js',
    edits: [['this.#sessions = sessions;', '']],
  },
  {
    name: 'snapshot-forgets-the-keys',
    story: 'a snapshot does not contain the idempotency keys',
    file: 'state/dist/state-machine.js',
    edits: [['this.#idempotency = idempotency;', '']],
  },
  {
    name: 'expires-by-its-own-clock',
    story: 'each node expires values by its own clock instead of log time',
    file: 'state/dist/cache-content.js',
    edits: [
      ['return isLater;', 'this.store.advance(this.stampMs + (this.#options.seed % 500), workBudget); return isLater;'],
    ],
  },
  {
    name: 'log-time-stands-still',
    story: 'log time stands still while no node runs, so that expired values return',
    isSlow: true,
    file: 'server/dist/log/log-time.js',
    edits: [
      ['return this.#isKnown ? drawnMs : Math.max(drawnMs, this.#arrived(this.#agreedMs() ?? 0));', 'return drawnMs;'],
    ],
  },
  {
    name: 'log-time-goes-back',
    story: 'an entry that is applied late sets log time back to when the entry was written',
    simulation: 'elections',
    file: 'server/dist/log/log-time.js',
    edits: [['this.#set(this.#passed(this.#clock.monotonicMs()))', 'this.#set(stampMs)']],
  },
  {
    name: 'retries-without-a-session',
    story: 'a write is sent to the next leader with a new stamp, and applied twice',
    file: 'server/dist/group/router.js',
    edits: [['if (!mayBeApplied)\n            this.#unstamp(write);', 'this.#unstamp(write);']],
  },
  {
    name: 'lost-answer-means-nothing-done',
    story: 'a write whose response was lost is reported as not done',
    file: 'server/dist/peers/forwarder.js',
    edits: [["const error = new DcacheError('unknown-outcome', ", 'const error = new NotAppendedError(']],
  },
  {
    name: 'stamps-before-it-has-caught-up',
    story: 'a new leader stamps entries before it has applied those of its predecessor',
    file: 'server/dist/log/group-commit.js',
    isSlow: true,
    edits: [['if (settled)\n                await settled;', 'settled?.catch(() => {});']],
  },
  {
    name: 'ignores-watch',
    story: 'the leader runs a transaction although a watched key has changed',
    file: 'redis/dist/execution/job-batch.js',
    edits: [['of step.watched)', 'of [])']],
  },
  {
    name: 'overtakes-a-failed-write',
    story: 'a pipeline continues after a write that has failed without a leader',
    file: 'redis/dist/connection/dispatch.js',
    simulation: 'pipelines',
    edits: [['if (isWriting(command, args, client))', 'if (false)']],
  },
  {
    name: 'pipeline-ends-before-its-errors',
    story: 'a write is applied while the error of an earlier one waits behind a read',
    file: 'redis/dist/connection/connection.js',
    simulation: 'pipelines',
    edits: [
      ['this.#replies.hasError || this.#steps.holdsReplies', 'false'],
      ['this.#failed.extend()', 'undefined'],
    ],
  },
  {
    name: 'run-without-the-one-before',
    story: 'the log applies a run although the one before it on its connection is missing',
    file: 'state/dist/sessions/session-table.js',
    simulation: 'pipelines',
    edits: [['?? outOfOrder)', ')']],
  },
  {
    name: 'run-behind-a-refused-one',
    story: 'the log applies a run although it has refused the one before it',
    file: 'state/dist/sessions/session-table.js',
    simulation: 'pipelines',
    edits: [['session.replies.get(stamp.after) ??', '(session.replies.get(stamp.after) && {}) ??']],
  },
  {
    name: 'message-overtakes-a-write',
    story: 'a node delivers a message before it has applied the earlier writes of the publisher',
    file: 'redis/dist/shared/message-order.js',
    simulation: 'pipelines',
    edits: [['this.#cache.revision >= revision', 'true']],
  },
  {
    name: 'write-overtakes-a-message',
    story: 'a write behind a script shares its entry, and so precedes the message of that script',
    file: 'redis/dist/execution/job-batch.js',
    simulation: 'pipelines',
    edits: [['batched.hasPublished && waitsForMessages', 'false && waitsForMessages']],
  },
  {
    name: 'publishes-without-a-receipt',
    story: 'a script that only publishes runs again on the next leader',
    file: 'redis/dist/execution/job-batch.js',
    simulation: 'pipelines',
    edits: [[' || this.effects.length > effects', '']],
  },
  {
    name: 'numbers-a-message-twice',
    story: 'the leader numbers a repeated request again',
    file: 'server/dist/messages/sequencer.js',
    simulation: 'pipelines',
    edits: [['if (!isNew)', 'if (false)']],
  },
  {
    name: 'delivers-the-only-copy',
    story: 'a leader delivers a message that no other node has',
    file: 'server/dist/messages/sequencer.js',
    simulation: 'pipelines',
    edits: [['!members().hasOtherVoter', 'true']],
  },
  {
    name: 'forgets-messages-of-a-script',
    story: 'a new leader continues the stream although the messages of a committed script are lost',
    file: 'server/dist/messages/message-stream.js',
    simulation: 'pipelines',
    edits: [['this.#publishingIndex = index;', '']],
  },
  {
    name: 'believes-gossip',
    story: 'a member that gossip reports as failed is removed although it responds',
    file: 'server/dist/members/reconcile.js',
    edits: [['if (!isSilent)\n        return undefined;\n    const goneMs', 'const goneMs']],
  },
  {
    name: 'lets-strangers-in',
    story: 'a node of another cluster is added as a member',
    file: 'server/dist/members/reconcile.js',
    edits: [['candidate.cluster === view.cluster &&', '']],
    also: {
      file: 'server/dist/members/membership.js',
      edits: [[' && theirs === cluster() && ensureConnected(raftId, name) && canRead(raftId)', '']],
    },
  },
].map((bug) => ({ simulation: bug.isSlow ? 'long' : 'driver', ...bug }));
