import { endOf, isLater, type Slice } from './backlog.ts';
import { BacklogState, type Report } from './stream-codec.ts';

/** The information that a new leader has gathered about the members' backlogs of pub/sub messages. */
export interface CollectedReports {
  readonly term: number;
  /** The number of voters and learners, including the leader. */
  readonly members: number;
  /**
   * Whether the leader is the only voter. In a two-member cluster, this means that it continued without its partner.
   */
  readonly isOnlyVoter?: boolean;
  /** The index of the last log entry from an earlier term whose script or transaction published messages. */
  readonly publishingIndex: number;
  /** At most one report per member. The leader's own report comes first. */
  readonly reports: readonly Pick<Report, 'backlogState' | 'slice'>[];
}

/**
 * Returns the batches with which a new leader continues the stream. Returns undefined unless the reports prove that
 * they include every message that was delivered or acknowledged to a client.
 *
 * A batch is delivered only once two nodes have it, so reports from all members but one are sufficient. So is the
 * previous leader's report. A script's messages are numbered only after its entry commits, so they are lost if the
 * leader fails in between. `publishingIndex` detects that case.
 */
export function continuationOf({
  term,
  members,
  isOnlyVoter,
  publishingIndex,
  reports,
}: CollectedReports): Slice | undefined {
  const completeReports = reports.filter(({ backlogState }) => backlogState !== BacklogState.incomplete);
  const hasPreviousLeader = reports.some(
    ({ backlogState, slice }) => backlogState === BacklogState.sequencer && endOf(slice).term === term - 1,
  );
  // In a two-member cluster, the only voter needs no second report if its own backlog is complete. A learner's report
  // is no substitute after the voter has restarted, because a sole voter delivers batches without waiting for a second
  // copy.
  const isSurvivor = members === 2 && isOnlyVoter && completeReports[0] === reports[0];
  const requiredReports = isSurvivor ? 1 : Math.max(2, members - 1);
  if (!hasPreviousLeader && completeReports.length < requiredReports) return undefined;
  const latest = reports.map(({ slice }) => slice).reduce((a, b) => (isLater(endOf(b), endOf(a)) ? b : a));
  return endOf(latest).coveredIndex >= publishingIndex ? latest : undefined;
}
