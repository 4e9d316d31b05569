import { finish, type KeptCollection } from '@dcache/base';
import { ReplyType, RespError, type RespReply } from '@dcache/protocol/commands';
import { limited } from '../../group/read-limit.js';
import type { Find } from '../../group/router.js';
import { nameOf } from '../../state/key-name.js';
import { smallBytes } from '../answer-room.js';
import type {
  Arguments,
  ChangeCommand,
  Combination,
  Entries,
  Listing,
  ReadCommand,
  RespClient,
  RespCommand,
  RespServer,
  SessionCommand,
  WriteCommand,
} from './definition.js';
import { entriesOf } from './entries.js';
import { keysIn } from './key-places.js';
import { encodedIfLarge, encodedRemoval, encodeInSteps, isLarge, listingBytes, replyOf } from './listing.js';
import { bytesOf, overheadBytes } from './reply-bytes.js';
import { combineInSteps, isLargeCombination } from './set-algebra.js';
import { checkSizes } from './sizes.js';
import { change } from './transact.js';

/** A command with more arguments always waits for a later turn. */
export const mostNow = 128;
/** A command with more arguments runs in steps, or becomes several entries of the log. */
const mostAtOnce = 10_000;
/** The same limit for commands that read all keys. */
const mostEntries = 10_000;
/** Time for the steps of a command in one turn of the event loop, in milliseconds. */
const stepsMs = 5;
/** Maximum number of steps in one turn. */
const mostSteps = 50;
/** Maximum size of an entry of the log beyond the largest value, in bytes. See `maxProposalBytes` in `group.ts`. */
const entryBytes = 2_097_152;

type LongCommand = ReadCommand & Required<Pick<ReadCommand, 'runInSteps'>>;

/** Counts hits and misses in the metrics that all protocols share. */
function counted(find: Find, { metrics }: RespServer): Find {
  return (key) => {
    const found = find(key);
    metrics.observeRead(found !== undefined);
    return found;
  };
}

/** Runs a command on the given entries, without waiting. Throws a `RespError`. */
export function runOn(
  command: Exclude<RespCommand, SessionCommand>,
  args: Arguments,
  entries: Entries,
  database: number,
): RespReply {
  if (command.kind !== 'write') return command.run(args, entries, database);
  const instead = command.insteadFor?.(args);
  if (instead) return instead(args, entries, database);
  const log = command.toCommand(args, entries, database);
  const reply = log && entries.apply(log);
  if (reply?.type === ReplyType.wrongType && command.replaceCollection)
    return command.replaceCollection(args, entries, database);
  return command.toReply(reply, args);
}

/** The names of the keys that a command uses. Undefined if they are unknown. */
export function keyNamesOf(command: RespCommand, args: Arguments): readonly string[] | undefined {
  return keysIn(command, args)?.map(nameOf);
}

/**
 * The entries for reads of this node's own data. They are cached, because such reads are the most frequent commands.
 */
const localEntries = new WeakMap<Find, Omit<Entries, 'apply'>>();

function localEntriesOf(server: RespServer, find: Find): Omit<Entries, 'apply'> {
  let entries = localEntries.get(find);
  if (!entries) {
    const { cache } = server;
    entries = Object.defineProperty(entriesOf(server, counted(find, server)), 'nowMs', { get: () => cache.nowMs() });
    localEntries.set(find, entries);
  }
  return entries;
}

/**
 * Runs a command outside of a transaction, without waiting if possible. Fails with a `RespError` or a `DcacheError`.
 */
export function runCommand(asked: RespCommand, args: Arguments, client: RespClient): RespReply | Promise<RespReply> {
  const { server } = client;
  const read = asked.kind === 'change' ? asked.asRead?.(args) : undefined;
  const written = asked.kind === 'change' ? asked.asWrite?.(args) : undefined;
  const command: RespCommand = read
    ? { ...asked, ...read, run: read.read, kind: 'read', right: 'read', toPlan: () => undefined }
    : written
      ? { ...asked, ...written, kind: 'write', right: 'write' }
      : asked;
  // The most frequent writes, without the promises of `runLater`.
  if (command.kind === 'write' && !command.insteadFor?.(args)) return write(command, args, client);
  if (command.kind === 'change' && !command.toPlan && !command.runPart) return runChange(command, args, client);
  const find = command.kind === 'read' && args.length <= mostNow ? server.cache.findNow() : undefined;
  if (command.kind !== 'read' || !find || isLong(command) || takesLong(command, args, client) || command.toPlan?.(args))
    return runLater(command, args, client);
  if (client.tracking) server.tracking.reader(client)(keyNamesOf(command, args) ?? []);
  const isMany = args.length > 3;
  const entries = isMany ? entriesOf(server, limited(counted(find, server))) : localEntriesOf(server, find);
  const listing = command.list?.(args, entries);
  const combination = command.combine?.(args, entries);
  if ((listing && isLarge(listing)) || (combination && isLargeCombination(combination)))
    return runLater(command, args, client);
  const reply = listing
    ? replyOf(listing)
    : combination
      ? finish(combination.toSteps(combination.collections, client.writer.version))
      : command.run(args, entries, client.database);
  const bytes = bytesOf(reply);
  // A large reply may have to wait for memory. Then the command runs again.
  return bytes <= smallBytes || client.openRoom().fits(bytes) ? reply : runLater(command, args, client);
}

async function runLater(command: RespCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  const { database } = client;
  const plan = 'toPlan' in command ? command.toPlan?.(args) : undefined;
  if (plan) return client.server.waits.wait(plan, client);
  switch (command.kind) {
    case 'read':
      if (command.list) return list(command.list, command, args, client);
      if (command.combine) return combine(command.combine, command, args, client);
      return takesLong(command, args, client) ? runInSteps(command, args, client) : read(command, args, client);
    case 'write': {
      const instead = command.insteadFor?.(args);
      return instead ? change(client, [], (entries) => instead(args, entries, database)) : write(command, args, client);
    }
    case 'change':
      return command.runPart ? runInParts(command.runPart, args, client) : runChange(command, args, client);
    case 'session':
      return command.run(args, client);
  }
}

function runChange(command: ChangeCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  const { database } = client;
  const remember = client.server.tracking.reader(client);
  const run = (entries: Entries): RespReply =>
    command.run(args, forScripts(entries, command, args, client, remember), database);
  return change(client, [], run, [{ args, database }]);
}

function read(command: ReadCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  const { database, server } = client;
  const remember = server.tracking.reader(client);
  const room = client.openRoom();
  return room.read((admit) =>
    server.cache.look({}, (find) => {
      if (isLong(command)) room.begin();
      // A script must not be interrupted.
      const isScript = command.group === 'scripting';
      if (!isScript) remember(keyNamesOf(command, args) ?? []);
      const seen = isScript ? limited(counted(find, server)) : admitted(limited(counted(find, server)), admit);
      const entries = forScripts(entriesOf(server, seen), command, args, client, remember);
      const reply = command.run(args, entries, database);
      admit(bytesOf(reply));
      return reply;
    }),
  );
}

/** Returns items of a collection. The reply to many items is created in steps, while the collection can change. */
async function list(
  select: NonNullable<ReadCommand['list']>,
  command: ReadCommand,
  args: Arguments,
  client: RespClient,
): Promise<RespReply> {
  const { server, writer } = client;
  const remember = server.tracking.reader(client);
  const room = client.openRoom();
  let kept: KeptCollection | undefined;
  const found = await room.read((admit) =>
    server.cache.look({}, (find): { readonly reply: RespReply; readonly listing?: Listing } => {
      // The first result was not valid.
      kept?.release();
      kept = undefined;
      remember(keyNamesOf(command, args) ?? []);
      const listing = select(args, { find: counted(find, server) });
      if (!listing) return { reply: command.run(args, entriesOf(server, counted(find, server)), client.database) };
      admit(listingBytes(listing));
      if (!isLarge(listing)) return { reply: replyOf(listing) };
      kept = listing.collection!.keep();
      return { reply: undefined, listing };
    }),
  );
  if (!found.listing) return found.reply;
  return encodeInSteps(found.listing, kept!, writer.version, () => room.nextTurn());
}

/** Combines collections. Many items are combined in steps, while the collections can change. */
async function combine(
  prepare: NonNullable<ReadCommand['combine']>,
  command: ReadCommand,
  args: Arguments,
  client: RespClient,
): Promise<RespReply> {
  const { server, writer } = client;
  const { version } = writer;
  const remember = server.tracking.reader(client);
  const room = client.openRoom();
  let kept: readonly (KeptCollection | undefined)[] = [];
  const found = await server.cache.look({}, (find): { readonly reply: RespReply; readonly work?: Combination } => {
    // The first result was not valid.
    for (const one of kept) one?.release();
    kept = [];
    remember(keyNamesOf(command, args) ?? []);
    const work = prepare(args, { find: counted(find, server) });
    if (!work) return { reply: command.run(args, entriesOf(server, limited(counted(find, server))), client.database) };
    if (!isLargeCombination(work)) return { reply: finish(work.toSteps(work.collections, version)) };
    kept = work.collections.map((one) => one?.keep());
    return { reply: undefined, work };
  });
  if (!found.work) {
    room.hold(bytesOf(found.reply));
    return found.reply;
  }
  const nextTurn = (): Promise<void> => room.nextTurn();
  const reply = await encodedIfLarge(await combineInSteps(found.work, kept, version, nextTurn), version, nextTurn);
  room.hold(bytesOf(reply));
  return reply;
}

/** When a script reads, the keys of its command are tracked for its client. */
export function forScripts<Seen extends Omit<Entries, 'apply'>>(
  entries: Seen,
  command: RespCommand,
  args: Arguments,
  { tracking }: RespClient,
  remember: (names: readonly string[]) => void,
): Seen {
  if (!tracking || command.group !== 'scripting') return entries;
  return { ...entries, noteRead: () => remember(keyNamesOf(command, args) ?? []) };
}

function isLong({ isLong = false, group }: ReadCommand): boolean {
  return isLong || group === 'scripting';
}

/**
 * Reserves memory while the values are read, so that a reply without memory is not created. Includes the overhead of the
 * reply. Otherwise, a read that has its memory would wait for these few bytes, behind later reads of the same client.
 */
function admitted(find: Find, admit: (bytes: number) => void): Find {
  let bytes = overheadBytes;
  return (key) => {
    const found = find(key);
    // Of a collection, the size of the reply counts.
    if (found && !found.collection) {
      bytes += found.value.length + overheadBytes;
      admit(bytes);
    }
    return found;
  };
}

function takesLong(command: ReadCommand, args: Arguments, { server }: RespClient): command is LongCommand {
  if (!command.runInSteps) return false;
  return command.keys ? args.length > mostAtOnce : server.cache.store.stats().entries > mostEntries;
}

/**
 * Runs a command in steps. Each step sees the current entries, so the reply can contain changes that others made
 * meanwhile.
 */
async function runInSteps(command: LongCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  const { server } = client;
  const remember = server.tracking.reader(client);
  if (client.tracking) remember(keyNamesOf(command, args) ?? []);
  const room = client.openRoom();
  let current: Find = () => undefined;
  const find = limited(counted((key) => current(key), server));
  const steps = command.runInSteps(args, entriesOf(server, find), client.database);
  for (;;) {
    const { done, value } = await server.cache.look({}, (seen) => {
      current = seen;
      const untilMs = performance.now() + stepsMs;
      for (let count = 1; ; count++) {
        const step = steps.next();
        if (step.done || count === mostSteps || performance.now() >= untilMs) return step;
      }
    });
    if (done) {
      room.hold(bytesOf(value));
      return value;
    }
    await room.nextTurn();
  }
}

async function write(command: WriteCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  const { server } = client;
  const { cache, limits } = server;
  if (args.length > mostAtOnce) {
    if (command.isDivisible) return writeInParts(command, args, client);
    const bytes = args.reduce((sum, one) => sum + one.length, 0);
    const mostBytes = limits.maxValueBytes + entryBytes;
    if (bytes > mostBytes)
      throw new RespError(
        `ERR the command has ${bytes} bytes, and at most ${mostBytes} are written at once; divide it, or raise --max-value-bytes`,
      );
  }
  const log = command.toCommand(args, { nowMs: cache.nowMs(), maxValueBytes: limits.maxValueBytes }, client.database);
  if (log) checkSizes(log, limits);
  const reply = log && (await client.write(log));
  const removal = reply && command.removal?.(args);
  if (removal) {
    const room = client.openRoom();
    const encoded = encodedRemoval(removal, reply, client.writer.version, () => room.nextTurn());
    if (encoded) return encoded;
  }
  const { replaceCollection } = command;
  if (reply?.type !== ReplyType.wrongType || !replaceCollection) return command.toReply(reply, args);
  return change(client, [], (entries) => replaceCollection(args, entries, client.database));
}

async function runInParts(
  runPart: NonNullable<ChangeCommand['runPart']>,
  args: Arguments,
  client: RespClient,
): Promise<RespReply> {
  let sum = 0;
  for (;;) {
    let isLast = true;
    const count = await change(client, [], (entries) => {
      const part = runPart(args, entries);
      isLast = part.isOver;
      return part.count;
    });
    if (typeof count !== 'number') return count;
    sum += count;
    if (isLast) return sum;
  }
}

async function writeInParts(command: WriteCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  const [name, ...keys] = args as [Uint8Array, ...Uint8Array[]];
  const { turns } = client.server.resources;
  let count = 0;
  for (let at = 0; at < keys.length; at += mostAtOnce - 1) {
    count += Number(await write(command, [name, ...keys.slice(at, at + mostAtOnce - 1)], client));
    // Continues even if the client disconnects, so that the command is applied completely.
    await turns.next();
  }
  return count;
}
