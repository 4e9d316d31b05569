// Removes from a reply what Redis leaves open: the order of a set, a random choice, and what depends on the clock.

import type { Reply } from './connection.ts';
import type { Words } from './words.ts';

type Form = (reply: Reply, words: Words) => string;

/** The reply as a text. Sets and maps of RESP3 have no order. */
function plain(reply: Reply): string {
  const { type, text, items } = reply;
  if (!items) return text === undefined ? `${type}nil` : type + JSON.stringify(text);
  if (type === '~' || type === '%') return sorted(reply, type === '%' ? 2 : 1);
  return `${type}[${items.map(plain).join(' ')}]`;
}

function sorted({ type, items }: Reply, width: number): string {
  const rows = Array.from({ length: items!.length / width }, (_, at) => items!.slice(at * width, (at + 1) * width));
  return `${type}{${rows.map((row) => row.map(plain).join(' ')).sort()}}`;
}

const unordered =
  (width: number): Form =>
  (reply) =>
    reply.items ? sorted(reply, width) : plain(reply);

const typeOnly: Form = ({ type, text, items }) => (text === undefined && !items ? `${type}nil` : type);
const lengthOnly: Form = (reply, words) => `${typeOnly(reply, words)} of ${reply.items?.length}`;
/** -1 and -2 mean that there is no time. */
const signOnly: Form = (reply) => (reply.text!.startsWith('-') ? plain(reply) : 'a time');

/** Replaces the items for which `isOpen` is true, at all depths. */
function without(reply: Reply, isOpen: (items: readonly Reply[], at: number) => boolean): Reply {
  const items = reply.items?.map((item, at, all) => (isOpen(all, at) ? { type: '?' } : without(item, isOpen)));
  return items ? { ...reply, items } : reply;
}

/** A pending entry is a list that begins with its id, and ends with a time and the number of deliveries. */
function isStreamDetail(items: readonly Reply[], at: number): boolean {
  const isTime = at === items.length - 2 && items[at]!.type === ':' && /^\d+-\d+$/.test(items[0]!.text ?? '');
  // Redis 8 has corrected the counters of groups, so `redis-differential.long.test.ts` compares them.
  return isTime || /^(radix-tree-(keys|nodes)|idle|seen-time|entries-read|lag)$/.test(items[at - 1]?.text ?? '');
}

/** Removes the fields about consumers that Redis 7.0 lacks. */
function withoutActivity(reply: Reply): Reply {
  const isField = (one: Reply | undefined): boolean => /^(inactive|active-time)$/.test(one?.text ?? '');
  const items = reply.items?.filter((one, at, all) => !isField(one) && !isField(all[at - 1])).map(withoutActivity);
  return items ? { ...reply, items } : reply;
}

/** Redis 7.0 writes 17 digits, and other exponents. */
function withShortNumbers(text: string): string {
  return text.replace(/"(-?\d[\d.]{15,}|-?\d[\d.]*e[+-]\d+)"/g, (_, number) => `"${Number(number)}"`);
}

const forms: readonly (readonly [RegExp, Form])[] = [
  [/^(KEYS|HKEYS|HVALS|SMEMBERS|SINTER|SUNION|SDIFF)$/, unordered(1)],
  [/^HGETALL$/, unordered(2)],
  [/^(HRANDFIELD|SRANDMEMBER|ZRANDMEMBER|RANDOMKEY)$/, lengthOnly],
  // Pages, estimates, and texts about the server.
  [/^([HSZ]?SCAN|DUMP|MEMORY|OBJECT|FUNCTION)$/, typeOnly],
  [/^P?(TTL|EXPIRETIME)$/, signOnly],
  [/^HP?(TTL|EXPIRETIME)$/, ({ items }, words) => `${items!.map((one) => signOnly(one, words))}`],
  [/^(XINFO|XPENDING)$/, (reply) => plain(without(withoutActivity(reply), isStreamDetail))],
  // dcache stores the score -0 as 0. Redis does so only in small sorted sets.
  [/^B?Z/, (reply) => withShortNumbers(plain(reply)).replaceAll('"-0"', '"0"')],
  // A script can return a score.
  [/^(EVAL|FCALL)/, (reply) => withShortNumbers(plain(reply))],
  [/^GEO(RADIUS|SEARCH)/, unordered(1)],
];

/** Two replies to a command mean the same if these texts are equal. */
export function normalForm(words: Words, reply: Reply): string {
  if (reply.type === '-') return plain(reply);
  if (words[1] === 'HELP') return reply.type;
  const form = forms.find(([names]) => names.test(words[0]!))?.[1] ?? plain;
  return form(reply, words);
}
