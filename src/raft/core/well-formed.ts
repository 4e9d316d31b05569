import { ConfChangeError, restoreConfiguration } from './configuration.ts';
import { type Entry, type Message, MessageType, type NodeId, noNode, type Snapshot } from './message.ts';

/**
 * No real cluster reaches this term. A node that accepted a higher one might soon be unable to increase it, and would
 * have to stop.
 */
const maxTerm = 2 ** 52;

/**
 * Whether a correctly functioning node could have sent this message to node `id`. Any other message is rejected,
 * because the log relies on consistent indexes and terms. Members are trusted, so the content is not verified.
 */
export function isWellFormed(message: Message, id: NodeId): boolean {
  const { type, to, from, entries, snapshot } = message;
  // Reject messages meant for a previous node at this address, whose votes and entries this node does not have.
  if (to !== id || from === noNode) return false;
  if (from === id && !mayBeSelfAddressed(type)) return false;
  if (message.term > maxTerm) return false;
  switch (type) {
    case MessageType.append:
      return areContiguous(entries, message.index, message.logTerm, message.term);
    case MessageType.propose:
      return entries.length > 0;
    case MessageType.vote:
    case MessageType.preVote:
      return message.term > 0;
    case MessageType.snapshot:
      return snapshot !== undefined && isValidSnapshot(snapshot);
    default:
      return true;
  }
}

/**
 * Whether this node may be the sender of a message that it receives. This applies to responses delivered by the
 * storage, and to requests that a peer forwards back because it believes that this node is the leader.
 */
function mayBeSelfAddressed(type: MessageType): boolean {
  switch (type) {
    case MessageType.appendResponse:
    case MessageType.voteResponse:
    case MessageType.preVoteResponse:
    case MessageType.propose:
    case MessageType.readIndex:
    case MessageType.transferLeader:
      return true;
    default:
      return false;
  }
}

/**
 * Whether the entries follow (`index`, `term`) without a gap, and their terms do not decrease or exceed the leader's.
 */
function areContiguous(entries: readonly Entry[], index: number, term: number, leaderTerm: number): boolean {
  let previousTerm = term;
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i]!;
    if (entry.index !== index + 1 + i || entry.term < previousTerm || entry.term > leaderTerm) return false;
    previousTerm = entry.term;
  }
  return true;
}

function isValidSnapshot({ metadata }: Snapshot): boolean {
  if (metadata.index === 0 || metadata.term === 0) return false;
  try {
    return restoreConfiguration(metadata.confState).voters.length > 0;
  } catch (error) {
    if (error instanceof ConfChangeError) return false;
    throw error;
  }
}
