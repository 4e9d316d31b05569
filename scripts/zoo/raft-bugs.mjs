// Bugs of the Raft core. The simulation of the core alone finds them. `file` is a file below src/. `edits`
// are pairs of a text that the file contains exactly once, and its replacement.

/** Bugs that are described in publications about Raft implementations. */
const fromTheLiterature = [
  {
    name: 'cuts-what-agrees',
    story: 'a late append removes entries that agree with it (Ongaro, Students’ guide to Raft)',
    file: 'raft/core/log.ts',
    edits: [['const conflictAt = this.#firstConflict(entries);', 'const conflictAt = 0;']],
  },
  {
    name: 'commits-past-what-it-was-sent',
    story: 'a follower commits entries that the leader has not compared with its own log (Students’ guide)',
    file: 'raft/core/follower.ts',
    edits: [
      ['state.log.commitTo(message.commit);', 'state.log.commitTo(Math.min(message.commit, state.log.lastIndex));'],
    ],
    also: {
      file: 'raft/core/replication.ts',
      edits: [['Math.min(member.matchIndex, state.log.committed)', 'state.log.committed']],
    },
  },
  {
    name: 'matches-its-own-end',
    story: 'a leader takes any acknowledgement as one of its whole log (Students’ guide)',
    file: 'raft/core/leader.ts',
    edits: [
      [
        'handleAcknowledgement(state, member, message.index);',
        'handleAcknowledgement(state, member, state.log.lastIndex);',
      ],
    ],
  },
  {
    name: 'changes-members-too-soon',
    story: 'a new leader changes the members while a change of its predecessor is in progress (Ongaro 2015)',
    file: 'raft/core/election.ts',
    edits: [['state.pendingConfIndex = state.log.lastIndex;', '']],
  },
  {
    name: 'reads-before-its-term',
    story: 'a new leader answers reads before it has committed an entry in its term (thesis §6.4)',
    file: 'raft/core/read.ts',
    edits: [['if (!hasCommittedInTerm(state)) state.waitingReads', 'if (false) state.waitingReads']],
  },
];

export const raftBugs = [
  ...fromTheLiterature,
  {
    name: 'counts-old-terms',
    story: 'an entry of an earlier term is committed by counting replicas (Raft §5.4.2, figure 8)',
    file: 'raft/core/log.ts',
    edits: [['index <= this.committed || !this.hasEntry(index, term))', 'index <= this.committed)']],
  },
  {
    name: 'votes-for-any-log',
    story: 'a voter ignores whether the candidate’s log is up to date',
    file: 'raft/core/election.ts',
    edits: [['!canVote || !state.log.isUpToDate(message.index, message.logTerm)', '!canVote']],
  },
  {
    name: 'longest-log-wins',
    story: 'logs are compared by length instead of their last term',
    file: 'raft/core/log.ts',
    edits: [
      ['return term > lastTerm || (term === lastTerm && index >= this.lastIndex);', 'return index >= this.lastIndex;'],
    ],
  },
  {
    name: 'votes-twice',
    story: 'a node votes for several candidates in the same term',
    file: 'raft/core/election.ts',
    edits: [['const canVote =', 'const canVote = true ||']],
  },
  {
    name: 'half-elects',
    story: 'exactly half of an even number of votes is enough for an election',
    file: 'raft/core/quorum.ts',
    edits: [['const quorum = Math.floor(voters.length / 2) + 1;', 'const quorum = Math.ceil(voters.length / 2);']],
  },
  {
    name: 'half-commits',
    story: 'exactly half of an even number of voters is enough for a commit',
    file: 'raft/core/quorum.ts',
    edits: [['scratch[count - (Math.floor(count / 2) + 1)]', 'scratch[count - Math.ceil(count / 2)]']],
  },
  {
    name: 'new-members-commit-alone',
    story: 'in a joint configuration, a majority of the incoming voters alone commits (thesis §4.3)',
    file: 'raft/core/quorum.ts',
    edits: [['outgoing.length === 0 ? index : Math.min(index, majorityIndex(outgoing, matches))', 'index']],
  },
  {
    name: 'new-members-elect-alone',
    story: 'in a joint configuration, a majority of the incoming voters alone elects',
    file: 'raft/core/quorum.ts',
    edits: [['if (first === second) return first;', 'return first;']],
  },
  {
    name: 'heartbeat-commits-the-unknown',
    story: 'a heartbeat makes a follower commit entries that it may not have',
    file: 'raft/core/replication.ts',
    edits: [['Math.min(member.matchIndex, state.log.committed)', 'state.log.committed']],
  },
  {
    name: 'snapshot-cuts-newer-entries',
    story: 'a snapshot replaces a log that extends beyond it (Raft §7)',
    file: 'raft/core/membership.ts',
    edits: [['if (log.hasEntry(index, term)) {', 'if (false) {']],
  },
  {
    name: 'snapshot-keeps-a-conflict',
    story: 'a log that is longer than a snapshot is kept, although its entry at the snapshot’s index has another term',
    file: 'raft/core/membership.ts',
    edits: [['if (log.hasEntry(index, term)) {', 'if (log.lastIndex >= index) {']],
  },
  {
    name: 'snapshot-forgets-the-members',
    story: 'a follower installs a snapshot without its members',
    file: 'raft/core/membership.ts',
    edits: [['state.tracker = state.newTracker();\n  state.restoreMembers(confState);', '']],
  },
  {
    name: 'old-answers-confirm-reads',
    story: 'any response to a heartbeat confirms all waiting reads',
    file: 'raft/core/leader.ts',
    edits: [
      ['confirmReads(state, member.id, message.context);', 'confirmReads(state, member.id, state.reads.lastSequence);'],
    ],
  },
  {
    name: 'read-index-of-the-answer',
    story: 'a read uses an index before the commit index',
    file: 'raft/core/read.ts',
    edits: [
      [
        'const sequence = state.reads.add(state.log.committed, read);',
        'const sequence = state.reads.add(state.log.committed - 1, read);',
      ],
    ],
  },
  {
    name: 'counts-old-votes',
    story: 'votes of an earlier term are counted',
    file: 'raft/core/raft.ts',
    edits: [
      [
        'message.term > 0 && message.term < state.term)',
        'message.term > 0 && message.term < state.term && message.type !== MessageType.voteResponse)',
      ],
    ],
  },
  {
    name: 'counts-old-acknowledgements',
    story: 'acknowledgements of an earlier term are counted',
    file: 'raft/core/raft.ts',
    edits: [
      [
        'message.term > 0 && message.term < state.term)',
        'message.term > 0 && message.term < state.term && message.type !== MessageType.appendResponse)',
      ],
    ],
  },
  {
    name: 'follows-an-old-leader',
    story: 'a node accepts appends of an earlier term',
    file: 'raft/core/raft.ts',
    edits: [
      [
        'message.term > 0 && message.term < state.term)',
        'message.term > 0 && message.term < state.term && message.type !== MessageType.append)',
      ],
    ],
  },
  {
    name: 'keeps-its-vote-to-itself',
    story: 'a vote is sent before it is written to disk',
    file: 'raft/core/raw-node.ts',
    edits: [[' || state.vote !== this.#hardState.vote;', ';']],
    also: {
      file: 'raft/core/raw-node.ts',
      edits: [
        [
          'return term !== known.term || vote !== known.vote || log.committed',
          'return term !== known.term || log.committed',
        ],
      ],
    },
  },
  {
    name: 'leader-counts-itself-at-once',
    story: 'a leader counts its own entries before they are on its disk',
    file: 'raft/core/replication.ts',
    edits: [
      [
        'state.acknowledge(state.id, first + positioned.length - 1);',
        'state.tracker.get(state.id)?.acknowledge(first + positioned.length - 1); state.acknowledge(state.id, first + positioned.length - 1);',
      ],
    ],
  },
  {
    name: 'two-changes-at-once',
    story: 'a change of the members is accepted while another one is not applied',
    file: 'raft/core/membership.ts',
    edits: [['if (state.pendingConfIndex > state.log.applied)', 'if (false)']],
  },
  {
    name: 'never-leaves-joint',
    story: 'a leader does not finish a joint configuration that should end automatically',
    file: 'raft/core/raft.ts',
    edits: [['!configuration.autoLeave || state.role', 'true || state.role']],
  },
  {
    name: 'lost-appends-stay-lost',
    story: 'a leader does not send lost entries again, although the follower reports that they are missing',
    file: 'raft/core/progress.ts',
    edits: [['if (rejected <= this.matchIndex) return false;', 'if (rejected > 0) return false;']],
  },
  {
    name: 'applies-what-is-not-written',
    story: 'a follower applies its log to the end, including uncommitted entries',
    file: 'raft/core/log.ts',
    edits: [['this.commitTo(Math.min(commit, lastNew));', 'this.commitTo(lastNew);']],
  },
].map((bug) => ({ ...bug, simulation: 'core' }));
