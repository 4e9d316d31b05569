import type { ConfState, RaftStatus } from '#raft';

/** The status of node 1, a follower with an empty log, with these members and changes. */
export function raftStatus(members: Partial<ConfState>, changes: Partial<RaftStatus> = {}): RaftStatus {
  return {
    id: 1,
    term: 0,
    role: 'follower',
    leader: undefined,
    commitIndex: 0,
    appliedIndex: 0,
    appliedTerm: 0,
    firstIndex: 1,
    lastIndex: 0,
    lastTerm: 0,
    confState: { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false, ...members },
    forsaken: new Set(),
    progress: [],
    isReadable: true,
    isDiskFull: false,
    writingForMs: 0,
    ...changes,
  };
}
