/** Explains a cluster without a leader, and a recent loss of writes. */
import { byId, element, setText, update } from './dom.js';
import { counted, span } from './format.js';

/** How long the page warns after writes may have been lost. */
const recentLossMs = 3_600_000;

export const isVoter = ({ voteStatus }) => voteStatus === 'Voter';

/** What happens when a majority restarts without its data, for each `recovery.action`. */
const restartEffects = {
  reset: 'the cluster restarts empty. This erases all keys, also on this node.',
  'keep-keys': "the cluster continues with this node's keys. The last changes, including deletions, can be missing.",
  'restore-backup': 'the cluster resumes from its backup, and can lose the writes that were not backed up.',
  wait: 'the cluster stays unavailable, and this node keeps its keys.',
};

const pastEffects = {
  reset: 'restarted empty, because a majority of its voters had lost their data. All earlier keys are gone.',
  'keep-keys':
    "continued with a survivor's keys, because a majority of its voters had lost their data. The last changes before that, including deletions, can be missing.",
  'restore-backup': 'resumed from its backup. The last writes before that can be missing.',
  takeover: 'continued without a majority after CLUSTER FAILOVER TAKEOVER. The last writes before that can be missing.',
};

/** Returns a summary, followed by the operator's choices. */
function describeNoLeader({ status, members, recovery }) {
  const client = `dcache-client --addr ${status.rpcAddr}`;
  const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(status.rpcAddr) ?? [];
  const voters = members.filter(isVoter);
  const running = voters.filter(({ gossip }) => gossip === 'alive').length;
  if (voters.length === 0) return ['This node has not joined a cluster, so its requests fail. Its log explains why.'];
  if (2 * running > voters.length && !recovery?.fault)
    return [
      `The cluster has no leader, so requests wait or fail. If this lasts, check that a majority of the voters can reach each other and have their data: ${client} status`,
    ];
  const loss = `The quorum is lost: this node sees only ${running} of ${voters.length} voters running with their data. Writes and consistent reads fail.`;
  const takeover = `Only if they are stopped and gone for good, keep this node's keys before you start any node. The last changes can be missing. Either continue without them with "redis-cli -h ${host} -p ${port} CLUSTER FAILOVER TAKEOVER", which needs --resp, or save the keys with "${client} snapshot-save --consistency local FILE". Add your token and TLS options.`;
  if (recovery?.fault) return [loss, `This node's log says: ${recovery.fault}.`, takeover];
  const summary = `${loss} Do not stop this node, which may hold the only copy of the data.`;
  const comeback =
    'If the missing nodes return with their data, from their disks or after a network fault, nothing is lost.';
  if (!recovery?.isInMemory) return [summary, comeback, takeover];
  // Every acknowledged write has reached one of any half of the voters.
  const effect =
    2 * running === voters.length ? 'the cluster continues, and nothing is lost.' : restartEffects[recovery.action];
  return [summary, comeback, `If you start the missing nodes again in memory, ${effect}`, takeover];
}

/** Returns how long ago writes may have been lost, if that was recently. */
export function recentLossAgeMs({ recovery, wallMs }) {
  const ageMs = Math.max(0, wallMs - recovery?.last?.atMs);
  return ageMs < recentLossMs ? ageMs : undefined;
}

export function showQuorum(overview) {
  const { status, backup, recovery, renewals } = overview;
  const { outage } = status.faultTolerance ?? {};
  const [summary, ...choices] = status.leader ? [outage] : backup?.isHandedOver ? [] : describeNoLeader(overview);
  byId('outage').hidden = !summary;
  update(byId('outage'), [summary, choices], () => [
    element('p', '', summary),
    ...(choices.length > 0 ? [element('ul', '', ...choices.map((choice) => element('li', '', choice)))] : []),
  ]);
  const ageMs = recentLossAgeMs(overview);
  byId('loss').hidden = ageMs === undefined;
  if (ageMs !== undefined) {
    // The text is an alert, so it changes only once a minute.
    const age = ageMs < 60_000 ? 'Less than a minute' : span(60 * Math.floor(ageMs / 60_000));
    setText('loss', `${age} ago, the cluster ${pastEffects[recovery.last.cause]}`);
  }
  byId('renewals').hidden = !renewals || ageMs !== undefined;
  setText('renewals', `A majority of this cluster has lost its data ${counted(renewals, 'time')} so far.`);
}
