import { ConfChangeError, restoreConfiguration } from './configuration.js';
import { type Entry, type Message, MessageType, type NodeId, noNode, type Snapshot } from './message.js';

/**
 * No real cluster reaches this term. A node that accepted a higher one might soon be unable to increase it, and would
 * have to stop.
 */
const maxTerm = 2 ** 52;

/**
 * Whether a correct node could have sent this message to node `id`. Others are refused completely, because the log
 * relies on correct indexes and terms. This does not detect false content: members are trusted.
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
 * Whether a message may come from this node itself. These are responses of the storage, and requests that another node
 * forwards back because it considers this node the leader.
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
  let last = term;
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i]!;
    if (entry.index !== index + 1 + i || entry.term < last || entry.term > leaderTerm) return false;
    last = entry.term;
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
