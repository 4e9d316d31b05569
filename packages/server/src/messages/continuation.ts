import { endOf, isLater, type Slice } from './backlog.js';
import { type Report, Standing } from './stream-codec.js';

/** What a new leader knows while it collects the backlogs. */
export interface Collected {
  readonly term: number;
  /** The number of voters and learners, including the leader. */
  readonly members: number;
  /** Whether the leader is the only voter. Of two members, it has then continued without its partner. */
  readonly isOnlyVoter?: boolean;
  /** The index of the last log entry of an earlier term whose script or transaction has published. */
  readonly publishingIndex: number;
  /** At most one for each member, beginning with that of the leader. */
  readonly reports: readonly Pick<Report, 'standing' | 'slice'>[];
}

/**
 * The batches with which a new leader continues the stream. Undefined unless the reports prove that these include every
 * message that a client has received or was told is published.
 *
 * A batch is delivered only when two nodes have it, so the reports of all members but one are such a proof. So is the
 * report of the previous leader. The messages of a script are numbered after its entry is committed, so a leader that
 * fails in between takes them with it; the log shows that.
 */
export function continuationOf({ term, members, isOnlyVoter, publishingIndex, reports }: Collected): Slice | undefined {
  const complete = reports.filter(({ standing }) => standing !== Standing.incomplete);
  const hasPreviousLeader = reports.some(
    ({ standing, slice }) => standing === Standing.sequencer && endOf(slice).term === term - 1,
  );
  // The report of a learner proves nothing after a restart of the only voter, which delivers without a second copy.
  const isSurvivor = members === 2 && isOnlyVoter && complete[0] === reports[0];
  const needed = isSurvivor ? 1 : Math.max(2, members - 1);
  if (!hasPreviousLeader && complete.length < needed) return undefined;
  const latest = reports.map(({ slice }) => slice).reduce((a, b) => (isLater(endOf(b), endOf(a)) ? b : a));
  return endOf(latest).coveredIndex >= publishingIndex ? latest : undefined;
}
