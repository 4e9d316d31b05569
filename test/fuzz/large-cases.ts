// Cases with the largest requests that a node accepts, and with observers.

import { SeededRandom } from '#base';
import { defaultLimits } from '#protocol';
import { commands as table } from '#server/simulation';
import { sessionCommands } from './cases.ts';
import { CommandGenerator, dataCommands } from './generator.ts';
import { longLists } from './long-lists.ts';
import { grpcDraft, httpDraft, httpText } from './native-requests.ts';
import { channel, httpRequest, observers, resp } from './observers.ts';
import { type Draft, describeDraft, longWord, type Part, repeated, type Size, sizesOf, wordsOf } from './words.ts';

/** How a command reaches the node. `path` has its last word in the body. `HTTP` and `gRPC` are the native APIs. */
export type Door = 'RESP' | 'JSON' | 'JSON with escapes' | 'path' | 'HTTP' | 'gRPC';

export interface LargeRequest {
  readonly door: Door;
  readonly draft: Draft;
  /** One atomic write with more than `maxWriteWords`. It is one entry of the log, like a transaction, and its node announces it. */
  readonly isBulkWrite?: boolean;
}

/** Requests that begin with the keys of `fillCommands`. */
export interface LargeCase {
  /** Keys of `observers`. */
  readonly observers: readonly string[];
  readonly requests: readonly LargeRequest[];
}

const { maxValueBytes, maxKeyBytes } = defaultLimits;
const requestsPerCase = 12;
/** The limits of a pattern, a key, a channel, a value and an argument. */
const wordBytes = [1_024, maxKeyBytes, 131_072, maxValueBytes, maxValueBytes, maxValueBytes, 2 * maxValueBytes];
const repetitions = [10_000, 100_000, 199_000, 1_000_000];
/** The limits of a request over HTTP. */
const [maxBytes, maxWords] = [3 * maxValueBytes - 1_024, 1_000_000];
const maxWriteWords = 100_000;
/** Bytes that need escapes somewhere, and bytes that are no UTF-8. */
const units = ['a', '\0', '\n', '\r\n ', '"', '\xff', '\xe2\x82', 'a\xf0\x01\\', '\xc3\xa9'];

/** Scripts and transactions may block a node. CLIENT KILL and CLIENT PAUSE exist to disturb others. */
const commands = [...dataCommands, ...sessionCommands].filter(({ name }) => !/^(eval|fcall|multi|exec)/.test(name));
const isHarmless = ([name, second]: Draft): boolean => name !== 'CLIENT' || (second !== 'KILL' && second !== 'PAUSE');

export function largeCaseOf(seed: number): LargeCase {
  const random = new SeededRandom(Math.imul(seed, 0x2545f491));
  const pick = <const Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const generator = new CommandGenerator(random, { commands, large: 0.25 });
  const long = (): Part => longWord('', pick(units), '', { times: 1 });
  const list = (...words: string[]): Part => repeated(words, { times: 1 });
  const pattern = pick([`*${'a'.repeat(1_000)}b`, '*x*y', `*[${'b'.repeat(1_000)}]`]);
  /** The commands that observers see most of, and those that match patterns. */
  const observed = (): Draft =>
    pick<Draft>([
      ['PUBLISH', channel, long()],
      [pick(['PUBLISH', 'SPUBLISH']), pick([channel, long()]), long()],
      ['SET', pick(['string1', long()]), long()],
      ['MSET', list(pick(['{n}', 'a{n}', `${'a'.repeat(60_000)}{n}`]), '1')],
      pick<Draft>([
        ['DEL', list('{n}')],
        ['CONFIG', 'SET', 'notify-keyspace-events', longWord('', 'A', '', { times: 1 })],
      ]),
      ['SADD', 'set1', pick([long(), list('{n}')])],
      pick<Draft>([['GET', 'string1'], ['FLUSHALL'], ['KEYS', pattern], ['PUBSUB', 'CHANNELS', pattern]]),
      [...pick([['SCAN'], ['SSCAN', 'set1']]), '0', 'COUNT', '10000', 'MATCH', pattern],
      [...pick([['CONFIG', 'GET'], ['PSUBSCRIBE'], ['COMMAND', 'LIST', 'FILTERBY', 'PATTERN']]), list(`${pattern}{n}`)],
    ]);
  const requests: LargeRequest[] = [];
  const add = (draft: Draft): void => {
    const command = table.get(`${draft[0]}`.toLowerCase())!;
    const isAtomic = (command.kind === 'change' || command.kind === 'write') && !command.divide;
    const large = enlarged(draft, isAtomic && random.below(10) > 0 ? maxWriteWords : maxWords, pick);
    const door = pick(['RESP', 'RESP', 'RESP', 'JSON', 'JSON with escapes', 'path']);
    requests.push({ door, draft: large.draft, isBulkWrite: isAtomic && large.words > maxWriteWords });
  };
  while (requests.length < requestsPerCase) {
    const isObserved = random.below(3) === 0;
    const draft = isObserved ? observed() : generator.draft();
    if (isHarmless(draft) && (isObserved || sizesOf(draft).length > 0)) add(draft);
  }
  const chosen = Object.keys(observers).filter(() => random.below(3) === 0);
  for (const door of ['gRPC', 'HTTP', 'gRPC', 'HTTP', 'gRPC'] as const)
    requests.push({ door, draft: door === 'gRPC' ? grpcDraft(pick) : httpDraft(pick) });
  const [fill, uses] = pick(longLists);
  for (const draft of [fill, pick(uses), pick(uses)]) add(draft);
  return { observers: chosen.flatMap((name) => (/^(monitor|subscriber)/.test(name) ? [name, name] : name)), requests };
}

/** Gives each large part one of the largest sizes, and shrinks all of them until the request is within the limits. */
function enlarged(
  draft: Draft,
  mostWords: number,
  pick: <Item>(items: readonly Item[]) => Item,
): { draft: Draft; words: number } {
  const times = new Map<Size, number>();
  let [bytes, words] = [0, 0];
  for (const part of draft) {
    if (typeof part === 'string') continue;
    const [one, two] = [part.toWords(1), part.toWords(2)];
    const [unitWords, unitBytes] = [two.length - one.length, two.join('').length - one.join('').length];
    if (unitBytes === 0 && unitWords === 0) continue;
    const count =
      times.get(part.size) ?? (unitWords > 0 ? pick(repetitions) : (pick(wordBytes) - one[0]!.length) / unitBytes);
    times.set(part.size, count);
    words += count * unitWords;
    bytes += count * (unitBytes + 8 * unitWords);
  }
  const share = Math.min(1, (mostWords - 100) / words, maxBytes / bytes);
  const resized = new Map([...times].map(([size, count]) => [size, { times: Math.floor(count * share) }]));
  const parts = draft.map((part) =>
    typeof part === 'string' ? part : { ...part, size: resized.get(part.size) ?? part.size },
  );
  return { draft: parts, words: words * share };
}

/** The bytes of a request, as Latin-1. The node closes an HTTP connection after its answer. */
export function textOf({ door, draft }: LargeRequest): string {
  const words = wordsOf(draft);
  if (door === 'RESP') return resp(words);
  if (door === 'HTTP') return httpText(words);
  const close = 'Connection: close\r\n';
  const head = words.slice(0, -1);
  if (
    door === 'path' &&
    head.length > 0 &&
    head.length < 20 &&
    head.join('').length < 2_000 &&
    !/SUBSCRIBE/.test(head[0]!)
  ) {
    const path = head.map((word) => Buffer.from(word, 'latin1').toString('hex').replace(/../g, '%$&')).join('/');
    return httpRequest('POST', `/-/redis/${path}`, words.at(-1), close);
  }
  const mark = door === 'JSON with escapes' ? '\\u00e9' : '';
  const quoted = (word: string): string => `${JSON.stringify(word).slice(0, -1)}${word.length > 100 ? mark : ''}"`;
  return httpRequest('POST', '/-/redis', `[${words.map(quoted).join()}]`, close);
}

export function describeRequest({ door, draft }: LargeRequest): string {
  return `(${door}) ${describeDraft(draft).replace(/(.)\1{39,}/g, (run, one) => `${one}{${run.length}}`)}`;
}
