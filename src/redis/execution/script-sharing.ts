import { type RelayMessage, RelayTopic } from '#protocol/commands';
import type { RespClient, RespServer } from '../command/command.ts';
import { type Owner, writersOwner } from '../shared/script-cache.ts';
import { type Script, type Scripts, sha1 } from '../shared/scripts.ts';
import { textOf } from '../syntax/arguments.ts';

/* Scripts are stored on all nodes, because a client may send a digest to another node next. */

type Node = Pick<RespServer, 'scripts' | 'relay'>;

/** An owner ID consists of this many hex digits of the token's hash. */
const ownerIdLength = 8;

/** Caches the owner ID of each client's read-only token, because hashing takes longer than a short script. */
const ownerCache = new WeakMap<object, { readonly authorization: string; readonly owner: Owner }>();

/**
 * Returns the owner ID for the scripts that a client stores. Each read-only token has its own ID, and all other clients
 * share one. The ID is the same on all nodes.
 */
export function ownerOf(client: Pick<RespClient, 'access' | 'authorization'>): Owner {
  const { access, authorization = '' } = client;
  if (access !== 'read') return writersOwner;
  let state = ownerCache.get(client);
  if (state?.authorization !== authorization) {
    state = { authorization, owner: sha1(Buffer.from(authorization)).slice(0, ownerIdLength) };
    ownerCache.set(client, state);
  }
  return state.owner;
}

/** Stores a script on all nodes, given its source. Throws a `RespError` if its shebang line is invalid. */
export function storeScript(text: Uint8Array, owner: Owner, node: Node): Script {
  return shareScript(node.scripts.findOrParse(text), owner, node);
}

/** Stores a script for `owner` on all nodes, even if another owner has already stored it. */
export function shareScript(script: Script, owner: Owner, { scripts, relay }: Node): Script {
  if (!scripts.cache.store(script, owner)) return script;
  relay.send(messageOf(script, owner));
  ensureConfirmationState(scripts).sentCount++;
  return script;
}

/** Tracks whether the other nodes have received a node's scripts. */
interface ConfirmationState {
  sentCount: number;
  /** The latest confirmation request, which may still be pending. */
  confirmation: Promise<unknown>;
  /** The value of `sentCount` when that request was made. */
  coveredCount: number;
}

const confirmations = new WeakMap<Scripts, ConfirmationState>();

function ensureConfirmationState(scripts: Scripts): ConfirmationState {
  const state = confirmations.get(scripts) ?? { sentCount: 0, coveredCount: 0, confirmation: Promise.resolve() };
  confirmations.set(scripts, state);
  return state;
}

/**
 * Resolves once all responsive nodes have this node's scripts. Messages are delivered in order, so a node that responds
 * to an empty query has also received the scripts that were sent before the query.
 */
export function waitUntilShared({ scripts, relay }: Node): Promise<unknown> {
  const state = ensureConfirmationState(scripts);
  if (state.coveredCount < state.sentCount) state.confirmation = relay.queryAll([]);
  state.coveredCount = state.sentCount;
  return state.confirmation;
}

/** Stores a script that another node has sent. `ownerId` is set only if a read-only client stored it. */
export function receiveScript(text: Uint8Array, ownerId: Uint8Array | undefined, scripts: Scripts): void {
  scripts.cache.store(scripts.findOrParse(text), ownerId ? textOf(ownerId) : writersOwner);
}

function messageOf({ text }: Script, owner: Owner): RelayMessage {
  return owner === writersOwner
    ? { topic: RelayTopic.script, parts: [text] }
    : { topic: RelayTopic.readerScript, parts: [text, Buffer.from(owner)] };
}
