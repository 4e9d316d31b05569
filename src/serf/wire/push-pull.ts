import { maxLamportTime } from '../core/lamport.ts';
import type { EventSlot, NodeRow, PushPullState, SerfState } from '../core/message.ts';
import { MsgpackReader, MsgpackWriter, TruncatedError, WireError } from './msgpack.ts';
import { SerfType } from './serf-message.ts';
import { decodeRow, encodeRow, MessageType } from './swim-message.ts';

/*
 * The encoding of a push/pull, in which two members exchange their complete state. The "user state" is Serf's part.
 *
 *     06 │ map {Join, Nodes, UserStateLen} │ Nodes × map {Addr, Incarnation, Meta, Name, Port, State, Vsn} │ user state
 *     user state: 02 │ map {EventLTime, Events, LTime, LeftMembers, QueryLTime, StatusLTimes}
 */

/** Maximum number of rows and bytes, as in the newest memberlist. */
const maxNodes = 1 << 20;
const maxUserStateBytes = 20 * 1024 * 1024;
const maxEventSlots = 65_536;

interface Header {
  readonly join: boolean;
  readonly rowCount: number;
  readonly userBytes: number;
}

export function encodePushPull(state: PushPullState): Uint8Array {
  const out = new MsgpackWriter();
  const user = state.serf === undefined ? new Uint8Array(0) : encodeSerfState(state.serf);
  out.u8(MessageType.pushPull).map(3).text('Join').bool(state.join);
  out.text('Nodes').int(state.nodes.length).text('UserStateLen').int(user.length);
  for (const row of state.nodes) encodeRow(out, row);
  return out.verbatim(user).copy();
}

/**
 * Reads a push/pull that arrives in several pieces. Each call is passed all bytes received so far. Progress is kept
 * between calls, so the total work is proportional to the number of bytes. Returns undefined until the message is
 * complete.
 */
export class PushPullReader {
  /** The offset at which to resume. Starts after the type byte. */
  #resumeOffset = 1;
  #header: Header | undefined;
  readonly #rows: NodeRow[] = [];
  #neededBytes = 0;

  /** Calling `read` with fewer bytes than this has no effect. */
  get neededBytes(): number {
    return this.#neededBytes;
  }

  read(bytes: Uint8Array): { readonly state: PushPullState; readonly length: number } | undefined {
    const reader = new MsgpackReader(bytes, this.#resumeOffset);
    try {
      // Save the offset after each complete item, so that the next call resumes there.
      if (this.#header === undefined) {
        this.#header = readHeader(reader);
        this.#resumeOffset = reader.offset;
      }
      while (this.#rows.length < this.#header.rowCount) {
        this.#rows.push(decodeRow(reader));
        this.#resumeOffset = reader.offset;
      }
      const user = reader.verbatim(this.#header.userBytes);
      const { join } = this.#header;
      const state: PushPullState =
        user.length === 0
          ? { join, nodes: this.#rows }
          : { join, nodes: this.#rows, serf: decodeSerfState(new Uint8Array(user)) };
      return { state, length: reader.offset };
    } catch (error) {
      // The length of the user state is known. If all its bytes are there, an incomplete value is an error.
      if (!(error instanceof TruncatedError) || this.#hasAllBytes(bytes)) throw error;
      this.#neededBytes = error.neededBytes;
      return undefined;
    }
  }

  #hasAllBytes(bytes: Uint8Array): boolean {
    const header = this.#header;
    return (
      header !== undefined &&
      this.#rows.length === header.rowCount &&
      bytes.length - this.#resumeOffset >= header.userBytes
    );
  }
}

function readHeader(reader: MsgpackReader): Header {
  let join = false;
  let rowCount = 0;
  let userBytes = 0;
  reader.struct((key) => {
    if (key === 'Join') join = reader.bool();
    else if (key === 'Nodes') rowCount = reader.uint(maxNodes);
    else if (key === 'UserStateLen') userBytes = reader.uint(maxUserStateBytes);
    else return false;
    return true;
  });
  return { join, rowCount, userBytes };
}

function encodeSerfState(state: SerfState): Uint8Array {
  const out = new MsgpackWriter();
  out.u8(SerfType.pushPull).map(6).text('EventLTime').int(state.eventLTime);
  out.text('Events').array(state.events.length);
  for (const slot of state.events) {
    if (slot === undefined) {
      out.nil();
      continue;
    }
    out.map(2).text('Events').array(slot.events.length);
    for (const { name, payload } of slot.events) out.map(2).text('Name').text(name).text('Payload').bytes(payload);
    out.text('LTime').int(slot.lTime);
  }
  out.text('LTime').int(state.lTime).text('LeftMembers').array(state.leftMembers.length);
  for (const name of state.leftMembers) out.text(name);
  out.text('QueryLTime').int(state.queryLTime).text('StatusLTimes').map(state.statusLTimes.size);
  for (const [name, lTime] of state.statusLTimes) out.text(name).int(lTime);
  return out.copy();
}

/** Decodes Serf's part of a push/pull exchange. The result shares no memory with `bytes`. */
export function decodeSerfState(bytes: Uint8Array): SerfState {
  if (bytes[0] !== SerfType.pushPull)
    throw new WireError(`push/pull user state must have type ${SerfType.pushPull}, got ${bytes[0]}`);
  const reader = new MsgpackReader(bytes, 1);
  let lTime = 0;
  let eventLTime = 0;
  let queryLTime = 0;
  const statusLTimes = new Map<string, number>();
  const leftMembers: string[] = [];
  const events: (EventSlot | undefined)[] = [];
  reader.struct((key) => {
    if (key === 'LTime') lTime = reader.uint(maxLamportTime);
    else if (key === 'EventLTime') eventLTime = reader.uint(maxLamportTime);
    else if (key === 'QueryLTime') queryLTime = reader.uint(maxLamportTime);
    else if (key === 'LeftMembers')
      for (let remaining = reader.array(); remaining > 0; remaining--) leftMembers.push(reader.text());
    else if (key === 'StatusLTimes')
      for (let remaining = reader.map(); remaining > 0; remaining--)
        statusLTimes.set(reader.text(), reader.uint(maxLamportTime));
    else if (key === 'Events') {
      const length = reader.array();
      if (length > maxEventSlots) throw new WireError(`push/pull has too many event slots: ${length}`);
      for (let remaining = length; remaining > 0; remaining--) events.push(reader.nil() ? undefined : readSlot(reader));
    } else return false;
    return true;
  });
  return { lTime, eventLTime, queryLTime, statusLTimes, leftMembers, events };
}

function readEvent(reader: MsgpackReader): { name: string; payload: Uint8Array } {
  let name = '';
  let payload = new Uint8Array(0);
  reader.struct((key) => {
    if (key === 'Name') name = reader.text();
    else if (key === 'Payload') payload = new Uint8Array(reader.raw());
    else return false;
    return true;
  });
  return { name, payload };
}

/** Reads a slot, which contains the recent user events that share one Lamport time. */
function readSlot(reader: MsgpackReader): EventSlot {
  let lTime = 0;
  const events: { name: string; payload: Uint8Array }[] = [];
  reader.struct((key) => {
    if (key === 'LTime') lTime = reader.uint(maxLamportTime);
    else if (key === 'Events')
      for (let remaining = reader.array(); remaining > 0; remaining--) events.push(readEvent(reader));
    else return false;
    return true;
  });
  return { lTime, events };
}
