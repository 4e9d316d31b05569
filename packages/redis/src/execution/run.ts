import { finish, type KeptCollection } from '@dcache/base';
import { maxEntryBytes, ReplyType, RespError, type RespReply, smallBytes } from '@dcache/protocol/commands';
import type { Find } from '@dcache/state';
import { nameOf } from '@dcache/state';
import type {
  Arguments,
  ChangeCommand,
  Combination,
  Entries,
  Queued,
  ReadCommand,
  RespClient,
  RespCommand,
  RespServer,
  SessionCommand,
  WriteCommand,
} from '../command/command.js';
import { Allowance, metered, replying } from '../node/allowance.js';
import { bytesOf } from '../node/reply-bytes.js';
import { failureOf } from '../syntax/errors.js';
import { keysIn } from '../syntax/key-places.js';
import { entriesOf } from './entries.js';
import { encodedIfLarge, encodedRemoval, encodeInSteps, isLarge, listingBytes, replyOf } from './listing.js';
import { combineInSteps, isLargeCombination } from './set-algebra.js';
import { logCommandOf } from './single-write.js';
import { change } from './transact.js';

/** A command with more arguments always waits for a later turn. */
export const maxNow = 128;
/** A command with more arguments runs in steps, or becomes several entries of the log. */
const maxAtOnce = 10_000;
/** The same limit for commands that read all keys. */
const maxEntries = 10_000;
/** Time for the steps of a command in one turn of the event loop, in milliseconds. */
const stepsMs = 5;
/** Maximum number of steps in one turn. */
const maxSteps = 50;

const later: unique symbol = Symbol('the reply is created in steps');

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
  return replying(() =>
    command.kind === 'write' ? writeOn(command, args, entries, database) : command.run(args, entries, database),
  );
}

/** Runs a command of a transaction. As in Redis, the others run even if it fails. A session command runs afterwards. */
export function runQueued({ command, args, database }: Omit<Queued, 'given'>, entries: Entries): RespReply {
  try {
    return command.kind === 'session' ? undefined : runOn(command, args, entries, database);
  } catch (error) {
    return failureOf(error);
  }
}

function writeOn(command: WriteCommand, args: Arguments, entries: Entries, database: number): RespReply {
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
    entries = Object.defineProperty(entriesOf(server, counted(metered(find), server)), 'nowMs', {
      get: () => cache.nowMs(),
    });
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
  const find = command.kind === 'read' && args.length <= maxNow ? server.cache.findNow() : undefined;
  if (command.kind !== 'read' || !find || isLong(command) || takesLong(command, args, client) || command.toPlan?.(args))
    return runLater(command, args, client);
  if (client.tracking) server.tracking.reader(client)(keyNamesOf(command, args) ?? []);
  const entries = localEntriesOf(server, find);
  const reply = new Allowance().run(() => {
    const listing = command.list?.(args, entries);
    if (listing) return isLarge(listing) ? later : replyOf(listing);
    const combination = command.combine?.(args, entries);
    if (!combination) return command.run(args, entries, client.database);
    if (isLargeCombination(combination)) return later;
    return finish(combination.toSteps(combination.collections, client.writer.version));
  });
  if (reply === later) return runLater(command, args, client);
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
      if (command.list || command.combine) return readCollections(command, args, client);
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
  // A script must not be interrupted.
  const isScript = command.group === 'scripting';
  return room.read((admit) =>
    server.cache.look(isScript ? {} : { admit }, (find) => {
      if (isLong(command)) room.begin();
      if (!isScript) remember(keyNamesOf(command, args) ?? []);
      const entries = forScripts(entriesOf(server, counted(find, server)), command, args, client, remember);
      const reply = command.run(args, entries, database);
      admit(bytesOf(reply));
      return reply;
    }),
  );
}

/** The work on collections that follows a look at them. `kept` are their items at that moment. */
class LaterWork {
  readonly kept: readonly (KeptCollection | undefined)[];
  readonly run: (kept: LaterWork['kept']) => Promise<RespReply>;

  constructor(collections: Combination['collections'], run: LaterWork['run']) {
    this.kept = collections.map((one) => one?.keep());
    this.run = run;
  }

  release(): void {
    for (const one of this.kept) one?.release();
  }
}

/**
 * Reads collections. Much work is done in steps, while they can change. If there is no memory for a step, the command
 * starts again later.
 */
function readCollections(command: ReadCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  const { database, server } = client;
  const { version } = client.writer;
  const remember = server.tracking.reader(client);
  const room = client.openRoom();
  const nextTurn = (): Promise<void> => room.nextTurn();
  const begin = (find: Find, admit: (bytes: number) => void): RespReply | LaterWork => {
    remember(keyNamesOf(command, args) ?? []);
    const allowance = Allowance.current;
    const entries = entriesOf(server, counted(find, server));
    const listing = command.list?.(args, entries);
    if (listing) {
      admit(listingBytes(listing));
      if (!isLarge(listing)) return replyOf(listing);
      return new LaterWork([listing.collection], ([kept]) =>
        encodeInSteps(listing, kept!, version, nextTurn, allowance),
      );
    }
    const combination = command.combine?.(args, entries);
    if (!combination) return command.run(args, entries, database);
    if (!isLargeCombination(combination)) return finish(combination.toSteps(combination.collections, version));
    room.begin();
    return new LaterWork(combination.collections, async (kept) =>
      encodedIfLarge(await combineInSteps(combination, kept, version, nextTurn, allowance), version, nextTurn),
    );
  };
  return room.read(async (admit) => {
    let work: LaterWork | undefined;
    try {
      const found = await server.cache.look({ admit }, (find) => {
        // The first result was not valid.
        work?.release();
        const begun = begin(find, admit);
        if (begun instanceof LaterWork) work = begun;
        return begun;
      });
      const reply = found instanceof LaterWork ? await found.run(found.kept) : found;
      room.hold(bytesOf(reply));
      return reply;
    } finally {
      work?.release();
    }
  });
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

function takesLong(command: ReadCommand, args: Arguments, { server }: RespClient): command is LongCommand {
  if (!command.runInSteps) return false;
  return command.keys ? args.length > maxAtOnce : server.cache.usage.stats().entries > maxEntries;
}

/**
 * Runs a command in steps. Each step sees the current entries, so the reply can contain changes that others made
 * meanwhile.
 */
function runInSteps(command: LongCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  const { server } = client;
  const remember = server.tracking.reader(client);
  if (client.tracking) remember(keyNamesOf(command, args) ?? []);
  const room = client.openRoom();
  return room.read(async (admit) => {
    room.begin();
    const allowance = new Allowance(admit);
    let current: Find = () => undefined;
    const find = counted((key) => current(key), server);
    const steps = command.runInSteps(args, entriesOf(server, find), client.database);
    const runSome = (): IteratorResult<undefined, RespReply> => {
      const untilMs = performance.now() + stepsMs;
      for (let count = 1; ; count++) {
        const step = steps.next();
        if (step.done || count === maxSteps || performance.now() >= untilMs) return step;
      }
    };
    for (;;) {
      const { done, value } = await server.cache.look({}, (seen) => {
        current = seen;
        return allowance.run(runSome);
      });
      if (done) {
        room.hold(bytesOf(value));
        return value;
      }
      await room.nextTurn();
    }
  });
}

async function write(command: WriteCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  const { server } = client;
  const { cache, limits } = server;
  if (args.length > maxAtOnce) {
    if (command.isDivisible) return writeInParts(command, args, client);
    const bytes = args.reduce((sum, one) => sum + one.length, 0);
    const maxBytes = maxEntryBytes(limits.maxValueBytes, []);
    if (bytes > maxBytes)
      throw new RespError(
        `ERR the command has ${bytes} bytes, and at most ${maxBytes} are written at once; divide it, or raise --max-value-bytes`,
      );
  }
  const log = logCommandOf(command, args, cache.nowMs(), limits, client.database);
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
  const { slices } = client.server.resources;
  let count = 0;
  for (let at = 0; at < keys.length; at += maxAtOnce - 1) {
    count += Number(await write(command, [name, ...keys.slice(at, at + maxAtOnce - 1)], client));
    // Continues even if the client disconnects, so that the command is applied completely.
    await slices.next();
  }
  return count;
}
