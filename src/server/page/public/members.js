import { byId, element, setText, update } from './dom.js';
import { count, counted } from './format.js';

/** Whether an application serves the UI. If so, the browser probably cannot reach the addresses of the members. */
const isMounted = new URL('.', import.meta.url).pathname !== '/-/';

/** The leader's warnings for the whole cluster, and those of this node. */
export function warningsOf({ faultTolerance, warnings = [] }) {
  return [...new Set([...(faultTolerance?.warnings ?? []), ...warnings])];
}

const isVoter = ({ voteStatus }) => voteStatus === 'Voter';

const gossipState = { alive: 'good', leaving: 'warn', left: 'warn', failed: 'bad' };

function describeNoLeader(members) {
  const voters = members.filter(isVoter);
  const running = voters.filter(({ gossip }) => gossip === 'alive').length;
  if (voters.length === 0) return 'This node has not joined a cluster, so its requests fail. Its log explains why.';
  if (2 * running > voters.length)
    return 'The cluster has no leader, so requests wait or fail. If this lasts, check that a majority of the voters can reach each other and have their data (docs/runbooks/lost-quorum.md).';
  return (
    `The quorum is lost: this node sees only ${running} of ${voters.length} voters running. Writes and consistent reads fail. ` +
    'Start the missing nodes with their data. If they are permanently lost, follow docs/runbooks/lost-quorum.md.'
  );
}

export function showMembers({ members, status, backup }) {
  setText(
    'leader',
    status.leader ? `${counted(members.length, 'member')}, led by ${status.leader}` : 'no leader is known',
  );
  const lostNodes = status.faultTolerance?.lostNodes ?? [];
  update(byId('members'), [members, lostNodes, status.leader], () => [
    ...members.map((member) => {
      const { id, rpcAddr, isLeader, isSelf, gossip, lagEntries, problem } = member;
      const item = element('li');
      const name = element('span', 'name');
      if (isSelf) name.append(id, element('span', 'self', '  this node'));
      else if (isMounted) name.append(id);
      else {
        const link = element('a', '', id);
        link.href = `${location.protocol}//${rpcAddr}/-/`;
        name.append(link);
      }
      const role = isLeader ? 'Leader' : isVoter(member) ? 'Follower' : 'Learner';
      item.append(stateDot(gossip, problem), name, element('span', `role ${role.toLowerCase()}`, role));
      const address = element('span', 'addr', gossip && gossip !== 'alive' ? `${rpcAddr} · ${gossip}` : rpcAddr);
      if (problem && gossip === 'alive') address.append(' · ', element('span', 'problem', problem));
      item.append(address);
      // For a member that is down, the leader knows how far it lags, but not that it is up to date.
      if (lagEntries !== undefined && !isLeader && (gossip === 'alive' || lagEntries > 0))
        item.append(element('span', 'lag', lagEntries === 0 ? 'up to date' : `${count(lagEntries)} behind`));
      return item;
    }),
    ...lostNodes.map((name) => lostNode(name, status.leader)),
  ]);
  const { outage } = status.faultTolerance ?? {};
  const fault = status.leader ? outage : backup?.isHandedOver ? undefined : describeNoLeader(members);
  byId('outage').hidden = !fault;
  setText('outage', fault ?? '');
  const warnings = warningsOf(status);
  update(byId('problems'), warnings, () => warnings.map((text) => element('p', 'notice', text)));
  const tolerated = status.leader && !outage ? status.faultTolerance?.toleratedFailures : undefined;
  byId('tolerance').hidden = tolerated === undefined;
  setText(
    'tolerance',
    tolerated > 0
      ? `The cluster can tolerate ${tolerated} more ${tolerated === 1 ? 'failure' : 'failures'}.`
      : 'One more voter failure will make the cluster unavailable.',
  );
}

/** Renders a node that has failed and is no longer a member. Without a leader, restoring the quorum comes first. */
function lostNode(name, leader) {
  const advice = `Start it again with an empty data directory, add another node, or forget it: dcache-client leave ${name}`;
  const item = element('li');
  item.append(
    stateDot('failed'),
    element('span', 'name', name),
    element('span', 'role', 'Lost'),
    element('span', 'addr', `Failed and removed. ${leader ? advice : ''}`),
  );
  return item;
}

function stateDot(gossip, problem) {
  const dot = element('span', 'dot');
  dot.dataset.state = problem ? 'bad' : (gossipState[gossip] ?? 'warn');
  dot.title = problem ?? gossip ?? 'not seen';
  dot.setAttribute('role', 'img');
  dot.setAttribute('aria-label', dot.title);
  return dot;
}
