import type { JoinReason } from '#serf';

/** Why joining through an address failed. */
export interface PeerFault {
  readonly text: string;
  readonly reason: JoinReason | undefined;
}

const remedies: Readonly<Record<JoinReason, string>> = {
  'same-name': 'Set the id with the peerId option.',
  unresolved: 'Correct the host name in peers.',
  'not-listening': 'Nothing is listening there; start the other node, or correct peers.',
  label: 'Those nodes belong to another cluster; use the same cluster option on all nodes.',
  key: 'Give all nodes the same keyring.',
  'no-answer': 'Check the peers option, or open the port for TCP and UDP in the firewall.',
  closed: 'Each address in peers must use the listen port of another node.',
};

/** Failures that are normal for the first node of a cluster. */
const firstNodeReasons: readonly (JoinReason | undefined)[] = ['not-listening', 'unresolved', 'no-answer'];

/** Maximum number of addresses to list. A port range would otherwise flood the message. */
const maxReasons = 8;

/** Builds the `join-failed` error message. `faults` maps each peer address to the reason that it failed. */
export function joinFailureMessage(faults: ReadonlyMap<string, PeerFault>): string {
  const isExpected = [...faults.values()].every(({ reason }) => firstNodeReasons.includes(reason));
  const note = isExpected ? ' If this is the first node, you can ignore this message.' : '';
  return `no other node was found; running standalone and still looking for peers. ${describe(faults)}${note}`;
}

/** Builds the message for a node that has found no member outside its own machine. */
export function isolationMessage(faults: ReadonlyMap<string, PeerFault>): string {
  return `cannot reach any other machine in peers; replicating only within this machine and still looking for peers. ${describe(faults)}`;
}

/** Lists the failures and their remedies. */
function describe(faults: ReadonlyMap<string, PeerFault>): string {
  const advice = [...faults.values()].map(({ reason }) => remedies[reason ?? 'closed']);
  const reasons = [...faults].map(([address, { text }]) => (text.includes(address) ? text : `${address}: ${text}`));
  if (reasons.length > maxReasons) reasons.push(`and ${reasons.splice(maxReasons).length} more addresses`);
  return `Tried ${reasons.join('; ')}. ${[...new Set(advice)].join(' ')}`;
}
