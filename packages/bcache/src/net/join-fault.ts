/** Reasons why no node answers at an address, and what to do. The first match is used. */
const remedies: readonly (readonly [reason: RegExp, remedy: string])[] = [
  [/also has the name/, 'The option peerId sets it.'],
  [/cannot be resolved/, 'Correct the host name in peers.'],
  [/ECONNREFUSED/, 'Nothing listens there: start the other node, or correct peers.'],
  [/label/, 'Those nodes belong to another cluster: give all nodes the same option cluster.'],
  [/encrypt|key/i, 'Give all nodes the same keyring.'],
  [/did not answer|TIMEDOUT|UNREACH/, 'Correct peers, or open the port for TCP and UDP in the firewall.'],
  [/./, 'Correct peers: the port must be that of listen of another node.'],
];

/** Reasons for which the first node of a cluster finds no other one. */
const expected = /ECONNREFUSED|cannot be resolved|did not answer/;

/** The message of `join-failed`. `faults` has the reason for each address of `peers`. */
export function joinFault(faults: ReadonlyMap<string, string>): string {
  const found = [...faults.values()].map((fault) => remedies.find(([reason]) => reason.test(fault))?.[1] ?? '');
  const reasons = [...faults].map(([address, fault]) => (fault.includes(address) ? fault : `${address}: ${fault}`));
  const isExpected = [...faults.values()].every((fault) => expected.test(fault));
  if (isExpected) found.push('If this is the first node, there is nothing to do.');
  return `no other node was found, so this one works alone and continues to search. Tried ${reasons.join('; ')}. ${[...new Set(found)].join(' ')}`;
}
