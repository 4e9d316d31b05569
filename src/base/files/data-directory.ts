/**
 * Conventions shared by all programs that use a data directory. This module needs Node.js, so the index does not export
 * it.
 */

import { lchown, mkdir, readFile, stat, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { exportPort, importPort, networkId, socketName } from '../host/directory-bridge.ts';
import { parseAddress } from '../index.ts';

export { networkId, relay } from '../host/directory-bridge.ts';

/** The process that hosts the embedded node of a data directory. (docs/design/embedded.md#local-access) */
export interface Owner {
  readonly pid: number;
  /** The loopback address that other processes connect to. */
  readonly address: string;
  readonly listen?: string | undefined;
  /** A hash of the `backup` option. */
  readonly backupId?: string;
  /** The query port. Other versions read this property, so its name must not change. */
  readonly questions: QuestionPort;
  /** The options that apply to the whole node, as text. */
  readonly options?: Readonly<Record<string, string>>;
  /** The owner's network namespace (see `networkId`). */
  readonly network?: string | undefined;
  /**
   * The loopback port for processes that send the generated password, which the query `password` returns. Missing if the
   * node has no such password.
   */
  readonly passwordPort?: number | undefined;
}

/** The loopback port on which the owner serves queries. Only users who can read the data directory know the key. */
export interface QuestionPort {
  readonly port: number;
  readonly key: string;
}

/** The subdirectory for secrets. Its own `.gitignore` protects them even if the data directory belongs to the user. */
export const privateDirectory = 'dcache.private';
export const ownerFile: string = join(privateDirectory, 'owner');

/** Version 0.13.0 uses the first two names. They take priority, because that version does not remove the last file. */
export const ownerFiles: readonly string[] = ['owner', 'dcache.owner', ownerFile];

/**
 * Parses an owner file. Returns undefined if it is missing or unreadable, or is an unrelated file with the same name.
 */
export async function readOwnerFile(path: string): Promise<Owner | undefined> {
  try {
    const owner = JSON.parse(await readFile(path, 'utf8')) as Owner;
    const isOwner = Number.isSafeInteger(owner.pid) && typeof owner.questions.key === 'string';
    return isOwner && parseAddress(owner.address) ? owner : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the process that most recently hosted the node, or undefined if it shut down cleanly. If that process is in
 * another container, this opens local ports that forward to it, and returns those in place of the owner's own.
 */
export async function ownerOf(directory: string): Promise<Owner | undefined> {
  const found = await Promise.all(ownerFiles.map((name) => readOwnerFile(join(directory, name))));
  const owner = found.find(Boolean);
  if (!owner || !isInOtherContainer(owner)) return owner;
  const [clientPort, queryPort] = await Promise.all([
    importPort(directory, 'clients'),
    importPort(directory, 'questions'),
  ]);
  return {
    ...owner,
    address: `127.0.0.1:${clientPort}`,
    questions: { ...owner.questions, port: queryPort },
    passwordPort: owner.passwordPort && clientPort,
  };
}

/** Whether the owner is in another network namespace. If so, `ownerOf` returns local ports that forward to it. */
export function isInOtherContainer({ network }: Owner): boolean {
  if (network === undefined) return false;
  const ownNetwork = networkId();
  return ownNetwork !== undefined && network !== ownNetwork;
}

/** Lets other containers that mount this directory reach the owner, until the returned function is called. */
export async function shareWithContainers(directory: string, { address, questions }: Owner): Promise<() => void> {
  if (networkId() === undefined) return () => {};
  const ports = [
    ['clients', parseAddress(address)!.port],
    ['questions', questions.port],
  ] as const;
  const servers = await Promise.all(ports.map(([name, port]) => exportPort(directory, name, port)));
  await Promise.all(ports.map(([name]) => inheritOwnership(join(directory, socketName(name)))));
  return () => {
    for (const server of servers) server?.close();
  };
}

const queryTimeoutMs = 5_000;

/** Sends a one-line query to the owner. Rejects if the owner has exited or does not reply in time. */
export async function askAt({ port, key }: QuestionPort, query: string): Promise<string> {
  const socket = connect(port, '127.0.0.1').setTimeout(queryTimeoutMs, () => socket.destroy());
  socket.write(`${key} ${query}\n`);
  // Replies are JSON, so that a truncated reply causes an error.
  return JSON.parse(await text(socket)) as string;
}

/**
 * Transfers ownership of a file that root has just created to the user who owns its directory. Otherwise one command
 * under `sudo` would lock the service out of its data.
 */
export async function inheritOwnership(path: string): Promise<void> {
  if (process.geteuid?.() !== 0) return;
  try {
    const { uid, gid } = await stat(dirname(path));
    if (uid !== 0) await lchown(path, uid, gid);
  } catch {
    // Some file systems and containers do not allow it. The file still works for this process.
  }
}

/**
 * Creates a `.gitignore` unless the directory has one. Without `patterns`, the directory must be the node's own, and
 * everything in it is ignored. Never rejects.
 */
export async function hideFromGit(directory: string, patterns?: readonly string[]): Promise<void> {
  const path = join(directory, '.gitignore');
  // A full disk or a power failure can leave the file empty. A user commits an empty one to keep a directory in git.
  const isDamaged = !patterns && (await stat(path).catch(() => undefined))?.size === 0;
  await writeFile(path, `${patterns?.join('\n') ?? '*'}\n`, { flag: isDamaged ? 'w' : 'wx', mode: 0o644 })
    .then(() => inheritOwnership(path))
    .catch(() => {});
}

/** Creates a directory that only this user can read and that git ignores. Also hides it if it exists. */
export async function makePrivateDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  await inheritOwnership(path);
  await hideFromGit(path);
}
