import { once } from 'node:events';
import { realpath } from 'node:fs/promises';
import { connect } from 'node:net';
import { resolve } from 'node:path';
import { askAt, isInOtherContainer, type Owner, ownerOf } from '@dcache/base/data-directory';
import { hasSecret, type LocalNodeEntry, registeredNodes } from '@dcache/base/local-nodes';
import { readSecretFile } from '@dcache/base/text-file';
import type { NodeStatus } from '@dcache/protocol';
import { splitAddress } from '../address.js';
import type { Connection } from '../command-line.js';
import { ClientError } from '../errors.js';
import { parseSourceUrl } from '../import/source-url.js';
import { hint } from './output.js';

/** Returns the connection to the embedded node that the flags or the environment mean, or else `given`. (docs/design/embedded.md#local-access) */
export async function withLocalNode(given: Connection, purpose: 'clients' | 'ui'): Promise<Connection> {
  const { dataDir, isDefaultAddress } = given;
  const at = (address: string, secret = secretOfShell()): Connection => ({
    ...given,
    addresses: [address],
    token: given.token ?? secret,
  });
  const maySearch = dataDir === undefined && isDefaultAddress && !given.isTls;
  const enclosing = process.env['DCACHE_RUN_NODE'];
  if (maySearch && enclosing && purpose === 'clients') {
    const { address, password } = parseSourceUrl(enclosing);
    return at(address, password || undefined);
  }
  const candidates = maySearch || purpose === 'ui' ? await matchingNodes(given) : [];
  // Scripts rely on the default address, so a server there has priority.
  if (candidates.length > 0 && purpose === 'clients' && (await isOpen(given.addresses[0]!))) {
    hint(`uses ${given.addresses[0]}; the embedded node of this machine is at --addr ${candidates[0]!.address}`);
    return given;
  }
  const node = dataDir === undefined ? chosenNode(candidates) : await nodeIn(dataDir);
  if (node && purpose === 'ui' && isInOtherContainer(node))
    throw new ClientError('unavailable', `another container hosts the node of ${dataDir}; run ui in that container`);
  if (node) return at(purpose === 'ui' ? await askAt(node.questions!, 'ui') : node.address);
  if (purpose === 'ui')
    throw new ClientError(
      'unavailable',
      'found no embedded node; run ui with the DCACHE_SECRET of the application, in its working directory, or with ' +
        '--data-dir. A server with --http has its web UI at /-/',
    );
  // The secret must not cross a network as plain text.
  const isPrivate =
    given.isTls || given.addresses.every((address) => /^(localhost|127(\.\d+){3}|\[::1\]):/.test(address));
  return isPrivate && !isDefaultAddress ? { ...given, token: given.token ?? secretOfShell() } : given;
}

/** The backup location of the application in whose environment this command runs. Throws a `TypeError` without one. */
export async function localBackup(given: Connection): Promise<string> {
  const url = process.env['DCACHE_BACKUP'] || chosenNode(await matchingNodes(given))?.backup;
  if (url) return url;
  throw new TypeError('the command lacks the backup location; it takes a URL as its argument, or in DCACHE_BACKUP');
}

/** The first secret, because there are several during a rotation. */
function secretOfShell(): string | undefined {
  const { DCACHE_SECRET: secrets, DCACHE_SECRET_FILE: file } = process.env;
  try {
    return file ? readSecretFile(file, `DCACHE_SECRET_FILE ${file}`, () => {})[0] : secrets?.match(/\S+/)?.[0];
  } catch (error) {
    throw new ClientError('bad-argument', (error as Error).message, { cause: error });
  }
}

type RunningNode = LocalNodeEntry & { readonly status: NodeStatus };

/** The running nodes that fit this shell best. A node that shares nothing with it belongs to another application. */
async function matchingNodes(given: Connection): Promise<RunningNode[]> {
  const { token: secret = secretOfShell(), dataDir = process.env['DCACHE_DATA_DIR'] } = given;
  const cwd = await realpath('.').catch(() => undefined);
  const backup = process.env['DCACHE_BACKUP'];
  const criteria: ((node: LocalNodeEntry) => boolean)[] = [
    (node) => !!dataDir && node.dataDir === resolve(dataDir),
    (node) => hasSecret(node, secret),
    (node) => !!backup && node.backup === backup,
    (node) => node.cwd === cwd,
  ];
  const related = (await registeredNodes(secret)).filter((node) =>
    given.isDefaultAddress ? criteria.some((fits) => fits(node)) : given.addresses.includes(node.address),
  );
  const asked = await Promise.all(related.map(async (node) => ({ ...node, status: await statusOf(node) })));
  let nodes = asked.filter((node): node is RunningNode => node.status !== undefined);
  if (given.isDefaultAddress) {
    const [first] = nodes;
    nodes = nodes.filter((node) => !hasOtherData(node, dataDir, backup));
    if (first && nodes.length === 0 && !given.isJson)
      hint(
        `ignores the embedded node at --addr ${first.address}, which has another ${dataDir ? 'data directory' : 'backup location'}`,
      );
  }
  for (const fits of criteria) if (nodes.some(fits)) nodes = nodes.filter(fits);
  return nodes;
}

/** Staging and production can share a working directory or a secret, so the location of the data decides. */
function hasOtherData(node: LocalNodeEntry, dataDir: string | undefined, backup: string | undefined): boolean {
  if (dataDir) return node.dataDir !== resolve(dataDir) && node.dataDir !== resolve(node.cwd ?? '', dataDir);
  return !!backup && !!node.backup && node.backup !== backup;
}

function chosenNode(nodes: readonly RunningNode[]): RunningNode | undefined {
  if (new Set(nodes.map(({ status, backup }) => backup ?? status.cluster)).size > 1) {
    const choices = nodes.map(({ address, pid }) => `--addr ${address} (process ${pid})`).join(', ');
    throw new ClientError(
      'bad-argument',
      `several embedded nodes with different data run here; choose one: ${choices}`,
    );
  }
  const ready = nodes.filter(({ status }) => status.isReady);
  return ready.find(({ status }) => status.role === 'leader') ?? ready[0] ?? nodes[0];
}

async function nodeIn(directory: string): Promise<Owner> {
  const owner = await ownerOf(directory);
  if (owner && (!owner.options || !owner.questions))
    throw new ClientError(
      'unsupported',
      `the node in ${directory} is older than 0.6.0; give it a port, and use --addr`,
    );
  if (owner && (await statusOf(owner))) return owner;
  throw new ClientError(
    'unavailable',
    `no embedded node is running in ${directory}; start the application, and run this command as the same user`,
  );
}

/** Always ask first: after a crash, another program may have the port, and must not receive the secret. */
function statusOf({ questions }: Owner): Promise<NodeStatus | undefined> {
  return askAt(questions!, 'status')
    .then((text) => JSON.parse(text) as NodeStatus)
    .catch(() => undefined);
}

function isOpen(address: string): Promise<boolean> {
  const socket = connect(splitAddress(address));
  return once(socket, 'connect', { signal: AbortSignal.timeout(1_000) })
    .then(Boolean, () => false)
    .finally(() => socket.on('error', () => {}).destroy());
}
