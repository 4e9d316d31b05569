import { assert, ByteReader, BytesError, ByteWriter, largeBytes } from '#base';
import {
  type ConfState,
  type Entry,
  EntryType,
  type HardState,
  type Message,
  MessageType,
  type NodeId,
  newMessage,
  noBytes,
  noEntries,
  noMessages,
  type Snapshot,
  type SnapshotMetadata,
} from '../core/message.ts';
import { RaftError } from '../errors.ts';

/**
 * The encoding of messages. Integers are varints below 2^53.
 *
 * ```text
 *  batch    u8 version = 1 | count | message*
 *  message  u8 type | u16 present | from | to | the present fields, in the order of the bits:
 *           bit 0 term  1 logTerm  2 index  3 commit  4 vote  5 rejectHint  6 context  7 reject (no bytes: it is true)
 *               8 entries: count | entry*   9 snapshot: metadata | bytes
 *  entry    index | term | u8 type | bytes
 *  metadata index | term | confState
 *  confState u8 autoLeave | 4 lists of count | id*: voters, learners, votersOutgoing, learnersNext
 *  bytes    length | that many bytes
 * ```
 *
 * The decoder limits its memory use: it compares each count with the remaining bytes, and with `maxItems`, which is
 * far more than this package ever sends.
 */
const version = 1;
const maxItems = 1 << 18;
/** The smallest possible encoded sizes, which the decoder uses to validate counts. */
const minMessageBytes = 5;
const minEntryBytes = 4;
const minIdBytes = 1;
/** Estimated sizes of a message and of an entry, excluding their data. */
const messageOverheadBytes = 64;
const entryOverheadBytes = 16;

// These bits are part of the protocol. Add new bits at the end, and never renumber.
const Present = {
  term: 1 << 0,
  logTerm: 1 << 1,
  index: 1 << 2,
  commit: 1 << 3,
  vote: 1 << 4,
  rejectHint: 1 << 5,
  context: 1 << 6,
  reject: 1 << 7,
  entries: 1 << 8,
  snapshot: 1 << 9,
} as const;
const allPresent = (1 << 10) - 1;

/** Types that nodes send to each other. The others are exchanged between a core and its driver. */
const wireTypes: ReadonlySet<number> = new Set<number>([
  MessageType.propose,
  MessageType.append,
  MessageType.appendResponse,
  MessageType.vote,
  MessageType.voteResponse,
  MessageType.snapshot,
  MessageType.heartbeat,
  MessageType.heartbeatResponse,
  MessageType.transferLeader,
  MessageType.timeoutNow,
  MessageType.readIndex,
  MessageType.readIndexResponse,
  MessageType.preVote,
  MessageType.preVoteResponse,
]);

/** Encodes a batch of messages. Their types must be in `wireTypes`. */
export function writeMessages(writer: ByteWriter, messages: readonly Message[]): void {
  writer.u8(version).varint(messages.length);
  for (const message of messages) writeMessage(writer, message);
}

/** Batches up to this size are encoded in `scratchWriter`, which is reused. */
const scratchBytes = 1_024;
const scratchWriter = new ByteWriter(scratchBytes);

export function encodeMessages(messages: readonly Message[]): Uint8Array {
  const bytes = messages.reduce((sum, message) => sum + messageSize(message), 0);
  const writer = bytes > scratchBytes ? new ByteWriter(bytes) : scratchWriter;
  writer.reset();
  writeMessages(writer, messages);
  return writer.copy();
}

/**
 * Decodes a batch. The entries are views of `bytes`, so pass bytes that can be kept, such as a copy of a frame. Throws
 * the `RaftError` `corrupt` for invalid bytes.
 */
export function decodeMessages(bytes: Uint8Array): Message[] {
  return decodeOrThrow('batch of messages', () => {
    const reader = new ByteReader(bytes);
    const actualVersion = reader.u8();
    if (actualVersion !== version) throw new BytesError(`unsupported version ${actualVersion}; expected ${version}`);
    const count = readCount(reader, minMessageBytes, 'messages');
    const messages: Message[] = [];
    for (let i = 0; i < count; i++) messages.push(readMessage(reader));
    reader.end();
    return messages;
  });
}

/** Approximate size of an encoded message, for limits. The actual size can be some tens of bytes larger. */
export function messageSize(message: Message): number {
  let size = messageOverheadBytes;
  for (const entry of message.entries) size += entry.data.length + entryOverheadBytes;
  return size + (message.snapshot?.data.length ?? 0);
}

/** Size of the entries of a message that a `ByteWriter` does not copy. */
export function uncopiedSize(message: Message): number {
  let size = 0;
  for (const { data } of message.entries) if (data.length >= largeBytes) size += data.length;
  return size;
}

function writeMessage(writer: ByteWriter, message: Message): void {
  if (!wireTypes.has(message.type)) assert(false, `a message of type ${message.type} is local and cannot be sent`);
  const { term, logTerm, index, commit, vote, rejectHint, context, reject, entries, snapshot } = message;
  let present = 0;
  if (term !== 0) present |= Present.term;
  if (logTerm !== 0) present |= Present.logTerm;
  if (index !== 0) present |= Present.index;
  if (commit !== 0) present |= Present.commit;
  if (vote !== 0) present |= Present.vote;
  if (rejectHint !== 0) present |= Present.rejectHint;
  if (context !== 0) present |= Present.context;
  if (reject) present |= Present.reject;
  if (entries.length > 0) present |= Present.entries;
  if (snapshot !== undefined) present |= Present.snapshot;
  writer.u8(message.type).u16(present).varint(message.from).varint(message.to);
  if (term !== 0) writer.varint(term);
  if (logTerm !== 0) writer.varint(logTerm);
  if (index !== 0) writer.varint(index);
  if (commit !== 0) writer.varint(commit);
  if (vote !== 0) writer.varint(vote);
  if (rejectHint !== 0) writer.varint(rejectHint);
  if (context !== 0) writer.varint(context);
  if (entries.length > 0) {
    writer.varint(entries.length);
    for (const entry of entries) writeEntry(writer, entry);
  }
  if (snapshot !== undefined) {
    writeSnapshotMetadata(writer, snapshot.metadata);
    writer.bytes(snapshot.data);
  }
}

function readMessage(reader: ByteReader): Message {
  const at = reader.offset;
  const type = reader.u8();
  if (!wireTypes.has(type)) throw new BytesError(`type ${type} at offset ${at} is not a peer message type`);
  const present = reader.u16();
  if ((present & ~allPresent) !== 0) throw new BytesError(`unknown fields ${present} at offset ${at + 1}`);
  const from = readNodeId(reader);
  const to = readNodeId(reader);
  const term = present & Present.term ? reader.varint() : 0;
  const logTerm = present & Present.logTerm ? reader.varint() : 0;
  const index = present & Present.index ? reader.varint() : 0;
  const commit = present & Present.commit ? reader.varint() : 0;
  const vote = present & Present.vote ? reader.varint() : 0;
  const rejectHint = present & Present.rejectHint ? reader.varint() : 0;
  const context = present & Present.context ? reader.varint() : 0;
  return newMessage(
    type as MessageType,
    to,
    from,
    term,
    logTerm,
    index,
    commit,
    vote,
    (present & Present.reject) !== 0,
    rejectHint,
    context,
    present & Present.entries ? readEntries(reader) : noEntries,
    present & Present.snapshot ? readSnapshot(reader) : undefined,
    noMessages,
  );
}

function writeEntry(writer: ByteWriter, entry: Entry): void {
  writer.varint(entry.index).varint(entry.term).u8(entry.type).large(entry.data);
}

/** Decodes an entry. Its `data` is a view. Throws a `BytesError`. */
function readEntry(reader: ByteReader): Entry {
  const index = reader.varint();
  const term = reader.varint();
  const type = reader.u8();
  if (type > EntryType.confChangeV2) throw new BytesError(`unknown entry type ${type} before offset ${reader.offset}`);
  const data = reader.bytes();
  return { index, term, type: type as EntryType, data: data.length === 0 ? noBytes : data };
}

export function writeHardState(writer: ByteWriter, state: HardState): void {
  writer.varint(state.term).varint(state.vote).varint(state.commit);
}

/** Decodes the output of `writeHardState`. Throws a `BytesError` if it is malformed. */
export function readHardState(reader: ByteReader): HardState {
  return { term: reader.varint(), vote: reader.varint(), commit: reader.varint() };
}

export function writeSnapshotMetadata(writer: ByteWriter, metadata: SnapshotMetadata): void {
  const { voters, learners, votersOutgoing, learnersNext, autoLeave } = metadata.confState;
  writer
    .varint(metadata.index)
    .varint(metadata.term)
    .u8(autoLeave ? 1 : 0);
  for (const ids of [voters, learners, votersOutgoing, learnersNext]) {
    writer.varint(ids.length);
    for (const id of ids) writer.varint(id);
  }
}

/** Decodes the output of `writeSnapshotMetadata`. Throws a `BytesError` if it is malformed. */
export function readSnapshotMetadata(reader: ByteReader): SnapshotMetadata {
  const index = reader.varint();
  const term = reader.varint();
  const autoLeave = reader.u8();
  if (autoLeave > 1) throw new BytesError(`autoLeave must be 0 or 1, got ${autoLeave} before offset ${reader.offset}`);
  const voters = readIds(reader);
  const learners = readIds(reader);
  const votersOutgoing = readIds(reader);
  const learnersNext = readIds(reader);
  const confState: ConfState = { voters, learners, votersOutgoing, learnersNext, autoLeave: autoLeave === 1 };
  return { index, term, confState };
}

/** Runs `decode`, and converts a `BytesError` to a `corrupt` error. `what` describes the data in the error message. */
export function decodeOrThrow<T>(what: string, decode: () => T): T {
  try {
    return decode();
  } catch (error) {
    if (error instanceof BytesError) throw new RaftError('corrupt', `bad ${what}: ${error.message}`, { cause: error });
    throw error;
  }
}

function readEntries(reader: ByteReader): Entry[] {
  const count = readCount(reader, minEntryBytes, 'entries');
  const entries: Entry[] = [];
  for (let i = 0; i < count; i++) {
    const entry = readEntry(reader);
    // The core relies on consecutive indexes.
    if (i > 0 && entry.index !== entries[i - 1]!.index + 1)
      throw new BytesError(`unexpected entry ${entry.index} after entry ${entries[i - 1]!.index}`);
    entries.push(entry);
  }
  return entries;
}

function readSnapshot(reader: ByteReader): Snapshot {
  const metadata = readSnapshotMetadata(reader);
  return { metadata, data: reader.bytes() };
}

function readIds(reader: ByteReader): NodeId[] {
  const count = readCount(reader, minIdBytes, 'ids');
  const ids: NodeId[] = [];
  for (let i = 0; i < count; i++) ids.push(readNodeId(reader));
  return ids;
}

function readNodeId(reader: ByteReader): NodeId {
  const id = reader.varint();
  if (id === 0 || id >= 2 ** 52) throw new BytesError(`invalid node ID ${id} before offset ${reader.offset}`);
  return id;
}

function readCount(reader: ByteReader, minItemBytes: number, what: string): number {
  const count = reader.varint();
  if (count > maxItems || count * minItemBytes > reader.remaining)
    throw new BytesError(
      `${count} ${what} cannot fit in the remaining ${reader.remaining} bytes at offset ${reader.offset}, or exceed the limit of ${maxItems}`,
    );
  return count;
}
