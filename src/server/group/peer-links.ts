import { type Address, type Clock, type Logger, parseAddress } from '#base';
import type { LocalNode } from '../members/local-node.ts';
import { Peers } from '../peers/peers.ts';
import type { InputGuard } from '../security/input-guard.ts';
import type { Security } from '../security/security.ts';
import type { Group } from './group.ts';
import { withMemberNames } from './member-names.ts';
import { handlePeerFrame } from './peer-frames.ts';

/** Creates the connections to the other nodes, which report to the group and verify identities. */
export function createPeers(
  group: Group,
  localNode: LocalNode,
  security: Security,
  { guard, clock, logger: nodeLogger }: { readonly guard: InputGuard; readonly clock: Clock; readonly logger: Logger },
): Peers {
  // Defined only if peers authenticate by proving that they know a client token.
  const tokens = security.provesPeersByToken ? security.tokens : undefined;
  const logger = withMemberNames(nodeLogger, (id) => group.nameOf(id));
  return new Peers({
    identity: () => ({ ...group.identity(), gossipPort: localNode.mergePort }),
    addressOf: (id) => addressOf(group, id),
    directAddressOf: (id) => directAddressOf(group, id),
    onFrame: (from, kind, payload, reply) => handlePeerFrame(group, from, kind, payload, reply, logger),
    onTransfer: (id) => group.health.onTransfer(id),
    onLinkUp: (id, time) => group.linkUp(id, time),
    onLinkDown: (id) => group.linkDown(id),
    onForeignNode: (id, foreignNode) => {
      const memberName = group.nameOf(id);
      if (memberName !== undefined) localNode.poolMerger.mergeAt(memberName, foreignNode);
    },
    security: {
      keys: () => security.keyring?.keys,
      tls: security.tls,
      ...(tokens ? { tokenKeys: () => tokens.peerKeys } : {}),
      nameOf: (id) => group.nameOf(id),
    },
    members: tokens && {
      otherMembers: () => (group.isMember ? group.log.otherMemberIds() : undefined),
      isRequiredElsewhere: () => localNode.hasBootstrapped || localNode.seesProofsRequired,
      onRequired: () => localNode.announce({ requiresProofs: true }),
    },
    guard,
    clock,
    logger,
  });
}

/** Returns a node's current address from gossip. Falls back to the log if gossip does not list the node as alive. */
function addressOf(group: Group, id: number): Address | undefined {
  const gossipMember = group.gossipOf(id);
  const rpcAddr =
    gossipMember?.status === 'alive' ? gossipMember.rpcAddr : group.stateMachine.directory.get(id)?.rpcAddr;
  return rpcAddr === undefined ? undefined : parseAddress(rpcAddr);
}

/** Returns the address at which a node with I/O threads accepts peers on its main thread. It uses the RPC host. */
function directAddressOf(group: Group, id: number): Address | undefined {
  const gossipMember = group.gossipOf(id);
  if (gossipMember?.status !== 'alive' || gossipMember.peerPort === undefined) return undefined;
  const host = parseAddress(gossipMember.rpcAddr)?.host;
  return host === undefined ? undefined : { host, port: gossipMember.peerPort };
}
