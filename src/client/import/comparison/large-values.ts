import { CollectionType, type Item, item } from '#base';
import {
  idOf,
  parseDouble,
  type RequestArguments,
  ServerError,
  type ServerReply,
  type StreamEnd,
  type StreamId,
  streamTypes,
  type ValuePart,
} from '#protocol';
import { fieldOf, listOf, textOf } from '../../redis/wire.ts';

const pageBytes = 262_144;
const pageShrinkFactor = 8;
/** The reply to `HPEXPIRETIME` for a field that does not exist, such as one that has just expired. */
const missingFieldExpiry = -2;
const noBytes = new Uint8Array();

export interface LargeValue {
  readonly key: Uint8Array;
  readonly type: CollectionType;
  /** The approximate number of items and their total size, which determine the page size. */
  readonly items: number;
  readonly bytes: number;
  /** False if no field can have an expiry time. */
  readonly hasTimedFields: boolean;
  /** Sends a command to the server and database that hold the key. */
  readonly send: (args: RequestArguments) => Promise<ServerReply>;
  readonly nowMs: () => number;
}

type Row = readonly ServerReply[];

/**
 * Reads a collection in pages, because `DUMP` could block the server or exhaust its memory. If the server returns an
 * error, the last part yielded is a `fault`.
 */
export async function* readLarge(value: LargeValue): AsyncGenerator<ValuePart> {
  const pager = new Pager(value);
  if (value.type === CollectionType.stream) yield* readStream(pager, value);
  else if (value.type === CollectionType.list) yield* readList(pager, value);
  else yield* readMembers(pager, value);
  if (pager.error) yield { fault: pager.error.message };
}

/** Sends the commands that read one collection, adapts the page size, and records the first error reply. */
class Pager {
  readonly #send: LargeValue['send'];
  /** The number of items in a page. */
  pageSize: number;
  error: ServerError | undefined;

  constructor({ send, items, bytes }: LargeValue) {
    this.#send = send;
    this.pageSize = Math.ceil((pageBytes * Math.max(1, items)) / bytes);
  }

  /** Sends a command and returns its reply as a list. An error reply is stored in `error` if it is the first one. */
  async call(...args: RequestArguments): Promise<Row> {
    const reply = await this.#send(args);
    if (reply instanceof ServerError) this.error ??= reply;
    return listOf(reply);
  }

  /** Reads one page. Items can be far larger than average, so a rejected request is retried with a smaller count. */
  async page(request: (count: number) => RequestArguments): Promise<Row> {
    for (; this.pageSize > 1; this.pageSize = Math.ceil(this.pageSize / pageShrinkFactor)) {
      const reply = await this.#send(request(this.pageSize));
      if (!(reply instanceof ServerError)) return listOf(reply);
    }
    return this.call(...request(1));
  }

  /** Pages through a range command such as `XRANGE`, where each row starts with its id. */
  async *range(request: (from: string, count: string) => RequestArguments): AsyncGenerator<readonly Row[]> {
    for (let from = '-'; ;) {
      const rows = (await this.page((count) => request(from, String(count)))).map(listOf);
      yield rows;
      if (rows.length < this.pageSize) return;
      // The parenthesis makes the start of the next range exclusive.
      from = `(${textOf(rows.at(-1)![0])}`;
    }
  }
}

const bytesOf = (reply: ServerReply | undefined): Uint8Array => reply as Uint8Array;

function parseStreamId(reply: ServerReply | undefined): StreamId {
  const [ms, sequence] = textOf(reply ?? '0-0').split('-');
  return idOf(BigInt(ms!), BigInt(sequence!));
}

async function* readList(pager: Pager, { key, type }: LargeValue): AsyncGenerator<ValuePart> {
  for (let at = 0; ; at += pager.pageSize) {
    const values = await pager.page((count) => ['LRANGE', key, String(at), String(at + count - 1)]);
    yield { collection: type, items: values.map((value) => item(bytesOf(value), bytesOf(value))) };
    if (values.length < pager.pageSize) return;
  }
}

/** Scans a set, sorted set or hash. */
async function* readMembers(pager: Pager, { key, type, hasTimedFields }: LargeValue): AsyncGenerator<ValuePart> {
  const isSet = type === CollectionType.set;
  const isHash = type === CollectionType.hash;
  let command = 'ZSCAN';
  if (isSet) command = 'SSCAN';
  else if (isHash) command = 'HSCAN';
  let cursor = '0';
  do {
    const [next, page] = await pager.page((count) => [command, key, cursor, 'COUNT', String(count)]);
    cursor = textOf(next ?? 0);
    const words = listOf(page).map(bytesOf);
    const members = isSet ? words : words.filter((_, at) => at % 2 === 0);
    const isTimed = hasTimedFields && members.length > 0;
    const times = isTimed ? await pager.call('HPEXPIRETIME', key, 'FIELDS', String(members.length), ...members) : [];
    const items: Item[] = [];
    for (const [at, member] of members.entries()) {
      const valueOrScore = words[2 * at + 1];
      if (times[at] === missingFieldExpiry) continue;
      // `HPEXPIRETIME` returns -1 for a field without a TTL, which an item represents as 0.
      if (isHash) items.push(item(member, valueOrScore, Math.max(0, Number(times[at] ?? 0))));
      else items.push(item(member, undefined, isSet ? 0 : parseDouble(textOf(valueOrScore))));
    }
    yield { collection: type, items };
  } while (cursor !== '0');
}

async function* readStream(pager: Pager, value: LargeValue): AsyncGenerator<ValuePart> {
  const { key } = value;
  for await (const rows of pager.range((from, count) => ['XRANGE', key, from, '+', 'COUNT', count]))
    yield {
      entries: rows.map(([id, fields]) => ({ id: parseStreamId(id), fields: listOf(fields).map(bytesOf) })),
      raw: noBytes,
    };
  const groups: Group[] = [];
  for (const row of await pager.call('XINFO', 'GROUPS', key)) groups.push(await readGroup(pager, value, listOf(row)));
  const info = await pager.call('XINFO', 'STREAM', key);
  const metadata = {
    lastId: parseStreamId(fieldOf(info, 'last-generated-id')),
    highestDeletedId: parseStreamId(fieldOf(info, 'max-deleted-entry-id')),
    added: Number(fieldOf(info, 'entries-added')),
  };
  if (!pager.error)
    yield { end: { about: metadata, groups, hasProducers: false }, type: streamTypes.current, raw: noBytes };
}

type Group = StreamEnd['groups'][number];

async function readGroup(pager: Pager, { key, nowMs }: LargeValue, info: Row): Promise<Group> {
  const name = bytesOf(fieldOf(info, 'name'));
  const pending: Group['pending'][number][] = [];
  for await (const rows of pager.range((from, count) => ['XPENDING', key, name, from, '+', count]))
    for (const [id, consumer, idleMs, deliveries] of rows)
      pending.push({
        id: parseStreamId(id),
        consumer: bytesOf(consumer),
        deliveredMs: nowMs() - Number(idleMs),
        deliveries: Number(deliveries),
      });
  const consumers = (await pager.call('XINFO', 'CONSUMERS', key, name)).map(listOf).map((row) => ({
    name: bytesOf(fieldOf(row, 'name')),
    seenMs: nowMs() - Number(fieldOf(row, 'idle')),
    activeMs: undefined,
  }));
  const entriesRead = fieldOf(info, 'entries-read');
  const lastId = parseStreamId(fieldOf(info, 'last-delivered-id'));
  return { name, lastId, read: typeof entriesRead === 'number' ? entriesRead : undefined, pending, consumers };
}
