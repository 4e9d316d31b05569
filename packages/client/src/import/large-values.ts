import { CollectionType, item } from '@dcache/base';
import { parseDouble, type RequestArguments, ServerError, type ServerReply } from '@dcache/protocol';
import { Digest } from './digest.js';
import type { KeyName } from './report.js';
import type { Target } from './target.js';
import { fieldOf, listOf, textOf } from './wire.js';

const pageBytes = 262_144;

type Ask = (...args: RequestArguments) => Promise<readonly ServerReply[]>;

/** Reads a collection of the cluster in pages, because `DUMP` would block its node. `like` tells its type and size. */
export async function readLarge(
  target: Target,
  { database, key }: KeyName,
  like: Digest,
): Promise<Digest | ServerError> {
  const digest = new Digest(like.horizonMs);
  const count = Math.ceil((pageBytes * Math.max(1, like.items)) / like.bytes);
  let refusal: ServerError | undefined;
  const ask: Ask = async (...args) => {
    const [reply] = await target.read(database, [args]);
    if (reply instanceof ServerError) refusal ??= reply;
    return listOf(reply);
  };
  if (like.type === CollectionType.stream) await readStream(ask, key, count, digest);
  else if (like.type === CollectionType.list) await readList(ask, key, count, digest);
  else await readMembers(ask, key, count, digest, like);
  return refusal ?? digest;
}

const bytesOf = (reply: ServerReply | undefined): Uint8Array => reply as Uint8Array;

async function readList(ask: Ask, key: Uint8Array, count: number, digest: Digest): Promise<void> {
  for (let at = 0; at === digest.items; at += count)
    for (const value of await ask('LRANGE', key, String(at), String(at + count - 1)))
      digest.addItem(CollectionType.list, item(bytesOf(value), bytesOf(value)));
}

async function readMembers(ask: Ask, key: Uint8Array, count: number, digest: Digest, like: Digest): Promise<void> {
  const type = like.type!;
  const [isSet, isHash] = [type === CollectionType.set, type === CollectionType.hash];
  let cursor = '0';
  do {
    const [next, page] = await ask(isSet ? 'SSCAN' : isHash ? 'HSCAN' : 'ZSCAN', key, cursor, 'COUNT', String(count));
    cursor = textOf(next ?? 0);
    const words = listOf(page).map(bytesOf);
    const members = isSet ? words : words.filter((_, at) => at % 2 === 0);
    const isTimed = like.hasTimedFields && members.length > 0;
    const times = isTimed ? await ask('HPEXPIRETIME', key, 'FIELDS', String(members.length), ...members) : [];
    for (const [at, member] of members.entries()) {
      const second = words[2 * at + 1];
      // -2 means that the field has just expired.
      if (times[at] === -2) continue;
      if (isHash) digest.addItem(type, item(member, second, Math.max(0, Number(times[at] ?? 0))));
      else digest.addItem(type, item(member, undefined, isSet ? 0 : parseDouble(textOf(second))));
    }
  } while (cursor !== '0');
}

async function readStream(ask: Ask, key: Uint8Array, count: number, digest: Digest): Promise<void> {
  /** The rows of a range, each of which begins with its id. */
  async function* rows(page: (from: string) => RequestArguments): AsyncGenerator<readonly ServerReply[]> {
    for (let from = '-'; ; ) {
      const found = (await ask(...page(from))).map(listOf);
      yield* found;
      if (found.length < count) return;
      from = `(${textOf(found.at(-1)![0])}`;
    }
  }
  for await (const [id, fields] of rows((from) => ['XRANGE', key, from, '+', 'COUNT', String(count)]))
    digest.addEntry(textOf(id), listOf(fields).map(bytesOf));
  digest.addLastId(textOf(fieldOf(await ask('XINFO', 'STREAM', key), 'last-generated-id')));
  for (const group of (await ask('XINFO', 'GROUPS', key)).map(listOf)) {
    const name = bytesOf(fieldOf(group, 'name'));
    digest.addGroup(name, textOf(fieldOf(group, 'last-delivered-id')));
    for await (const [id, consumer, , deliveries] of rows((from) => ['XPENDING', key, name, from, '+', String(count)]))
      digest.addPending(name, textOf(id), bytesOf(consumer), Number(deliveries));
  }
}
