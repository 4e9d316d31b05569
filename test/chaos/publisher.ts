import type { Random } from '#base';
import { announcements } from '#sim';
import { RespWire } from '../integration/support/resp-wire.ts';

/** A message waits a second for earlier writes. In milliseconds. */
const maxWaitMs = 1_000;
/** If no step of a client takes longer, then no node has missed the 250 ms for which writes wait. In milliseconds. */
const promptMs = 100;
/** After these rounds, a node that was late is waited for again. */
const firstRounds = 2;
const rounds = 6;
const patienceMs = 20_000;

export interface Publication {
  readonly key: string;
  /** The addresses of the nodes of the publisher and of the subscriber. */
  readonly from: string;
  readonly to: string;
  readonly random: Random;
  /** The time since the cluster has recovered from the last fault, in milliseconds. 0 during a fault. */
  readonly calmMs: () => number;
  /** Called for each comparison of a message with a value. */
  readonly onCheck: (first: 'write' | 'message') => void;
}

/** A client writes a key and publishes its values, while a subscriber compares them with its node. Returns the fault, if there is one. */
export async function faultOfMessages(publication: Publication): Promise<string | undefined> {
  const [publisher, subscriber] = [publication.from, publication.to].map((address) => {
    const [host, port] = address.split(':');
    return new RespWire(Number(port), host);
  }) as [RespWire, RespWire];
  const close = (): void => {
    publisher.close();
    subscriber.close();
  };
  const timer = setTimeout(close, patienceMs);
  try {
    const fault = await compare(publication, publisher, subscriber);
    return (
      fault && `${publication.from} writes and publishes ${publication.key}; a subscriber on ${publication.to} ${fault}`
    );
  } finally {
    clearTimeout(timer);
    close();
  }
}

async function compare(
  publication: Publication,
  publisher: RespWire,
  subscriber: RespWire,
): Promise<string | undefined> {
  const { key, to, random, calmMs, onCheck } = publication;
  if (!(await subscriber.send('SUBSCRIBE', key)).startsWith('*')) return undefined;
  const sinceMs = performance.now();
  let isOver = false;
  const commands = announcements(key, key, rounds, random).flat();
  const replies = publisher.pipeline(commands).finally(() => {
    isOver = true;
  });
  const story = async (): Promise<string> =>
    (await replies).map((reply, at) => `\n  ${commands[at]![0]}: ${reply.trim().replaceAll('\r\n', ' ')}`).join('');
  const heard = new Set<number>();
  let [isPrompt, lastValue, changedMs] = [true, 0, sinceMs];
  for (let isLast = false; !isLast;) {
    isLast = isOver;
    const [newest, startMs] = [Math.max(0, ...heard), performance.now()];
    const level = startMs - sinceMs < maxWaitMs ? 'local' : 'linearizable';
    const value = await read(`http://${to}/${key}?consistency=${level}`);
    // The reply follows all messages that the node has delivered. It also shows that the same process has answered the read.
    for (let reply = await subscriber.send('PING'); !reply.includes('pong'); reply = await subscriber.next()) {
      const number = /^\*3\r\n.* (\d+)\r\n$/s.exec(reply)?.[1];
      if (number === undefined) return undefined;
      if (heard.has(Number(number))) return `gets message ${number} twice`;
      heard.add(Number(number));
    }
    if (value === undefined) return undefined;
    if (value < newest) return `gets message ${newest}, and then reads ${value} at the level ${level}${await story()}`;
    if (newest > 0) onCheck('write');
    const nowMs = performance.now();
    isPrompt &&= nowMs - changedMs < promptMs && calmMs() > nowMs - sinceMs + 3 * promptMs;
    if (value !== lastValue) [lastValue, changedMs] = [value, startMs];
    for (let number = firstRounds + 1; isPrompt && number < value; number++) {
      if (!heard.has(number)) return `reads ${value} before it gets message ${number}`;
      onCheck('message');
    }
  }
  return undefined;
}

/** The number in a key, 0 if it is missing, or undefined if the read fails. */
async function read(url: string): Promise<number | undefined> {
  try {
    const answer = await fetch(url, { signal: AbortSignal.timeout(patienceMs) });
    const text = await answer.text();
    if (answer.status === 404) return 0;
    return answer.ok ? Number(text) : undefined;
  } catch {
    return undefined;
  }
}
