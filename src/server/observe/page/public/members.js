import { byId, element, setText, update } from './dom.js';
import { count, counted } from './format.js';
import { isVoter } from './quorum.js';

/** Whether an application serves the UI. If so, the browser probably cannot reach the addresses of the members. */
const isMounted = new URL('.', import.meta.url).pathname !== '/-/';

/** The leader's warnings for the whole cluster, and those of this node. */
export function warningsOf({ faultTolerance, warnings = [] }) {
  return [...new Set([...(faultTolerance?.warnings ?? []), ...warnings])];
}

const gossipState = { alive: 'good', leaving: 'warn', left: 'warn', failed: 'bad', restarted: 'bad' };

export function showMembers({ members, status }) {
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
      const state = gossip === 'restarted' ? 'restarted without its data' : gossip;
      const address = element('span', 'addr', gossip && gossip !== 'alive' ? `${rpcAddr} · ${state}` : rpcAddr);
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
