import { connect, type Socket } from 'node:net';
import { parseAddress } from '@dcache/base';
import type { Owner } from './shared-folder.js';

/** The way to the node that another process of this host runs. */
export interface OwnerLink {
  /** Resolves when that node stops or its process dies. */
  readonly closed: Promise<void>;
  /** Connects a client to the node. */
  relay(client: Socket): void;
  close(): void;
}

/** Time limit for the first answer, in milliseconds. */
const answerMs = 5_000;

/** Undefined if the node does not answer. Rejects if it has another secret. */
export async function linkTo(owner: Owner, secret: string | undefined): Promise<OwnerLink | undefined> {
  const dial = (allowHalfOpen: boolean): Socket =>
    connect({ ...parseAddress(owner.address)!, noDelay: true, allowHalfOpen });
  const watch = dial(false).on('error', () => {});
  const closed = new Promise<void>((resolve) => watch.once('close', () => resolve()));
  const words = secret === undefined ? ['PING'] : ['AUTH', secret];
  watch.write(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`);
  watch.setTimeout(answerMs, () => watch.destroy());
  const answer = await Promise.race([closed, new Promise<Buffer>((resolve) => watch.on('data', resolve))]);
  watch.setTimeout(0);
  // A node without a leader is still the node of this host.
  if (/^(\+|-CLUSTERDOWN)/.test(String(answer)))
    return { closed, relay: (client) => relay(client, dial(true)), close: () => void watch.destroy() };
  watch.destroy();
  if (/^-(NOAUTH|WRONGPASS|ERR AUTH)/.test(String(answer)))
    throw new Error(`process ${owner.pid} uses the same dataDir with another secret; stop it first`);
  return undefined;
}

function relay(client: Socket, node: Socket): void {
  client.pipe(node).pipe(client);
  node.on('error', () => client.destroy());
  node.once('close', () => client.destroySoon());
  client.once('close', () => node.destroy());
}
