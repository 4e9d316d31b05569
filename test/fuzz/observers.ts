// Clients that are told what others do. Each multiplies the work of a command.

import { connect, type Socket } from 'node:net';
import type { Words } from './words.ts';

/** A command in RESP. */
export function resp(words: Words): string {
  let text = `*${words.length}\r\n`;
  for (const word of words) text += `$${word.length}\r\n${word}\r\n`;
  return text;
}

export function httpRequest(method: string, path: string, body = '', headers = ''): string {
  return `${method} ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
}

/** The channel to which most messages go. */
export const channel = 'news:1';

const many = (count: number, word: (at: number) => string): Words => Array.from({ length: count }, (_, at) => word(at));
const hello = resp(['HELLO', '3']);
const keys: Words = [
  ...['string', 'hash', 'list', 'set', 'stream'].map((type) => `${type}1`),
  ...many(100_000, (at) => `${at}`),
];

/** What each kind of observer sends. */
export const observers: Readonly<Record<string, () => string>> = {
  monitor: () => resp(['MONITOR']),
  'monitor over HTTP': () => httpRequest('GET', '/-/redis/monitor'),
  subscriber: () => resp(['SUBSCRIBE', channel, 'a', 'b']) + resp(['SSUBSCRIBE', channel]),
  'subscriber over HTTP': () => httpRequest('GET', `/-/redis/subscribe/${channel}`),
  'subscriber of everything': () => hello + resp(['PSUBSCRIBE', '*', '__key*__:*']),
  'subscriber of everything over HTTP': () => httpRequest('GET', '/-/redis/psubscribe/*'),
  '100,000 patterns': () => resp(['PSUBSCRIBE', ...many(100_000, (at) => (at % 2 ? `news:${at}*` : `*:${at}:*`))]),
  'costly patterns': () => resp(['PSUBSCRIBE', ...many(5_000, (at) => `*${'[^b]'.repeat(250)}[${at}]`)]),
  'longest channels': () => resp(['SUBSCRIBE', ...many(100, (at) => `${at}`.padStart(131_072, 'a'))]),
  notifications: () =>
    resp(['CONFIG', 'SET', 'notify-keyspace-events', 'KEA']) + resp(['SUBSCRIBE', '__keyevent@0__:set']),
  tracking: () => hello + resp(['CLIENT', 'TRACKING', 'ON']) + resp(['EXISTS', ...keys]),
  'tracking of all keys': () => hello + resp(['CLIENT', 'TRACKING', 'ON', 'BCAST']),
  'tracking of 1,000 prefixes': () =>
    hello +
    resp([
      'CLIENT',
      'TRACKING',
      'ON',
      'BCAST',
      ...many(1_000, (at) => `a${at + 1_000}`).flatMap((one) => ['PREFIX', one]),
    ]),
  WATCH: () => resp(['WATCH', ...keys.slice(0, 1_000)]),
  'watch over HTTP': () => httpRequest('GET', '/-/watch?prefix='),
  // V8 gives all strings of this length the same hash.
  'channels of one length': () => resp(['SUBSCRIBE', ...many(1_000, (at) => `${at}`.padStart(16_384, 'a'))]),
};

/** Connects an observer. It reads and ignores all that it gets. Resolves at the first reply. */
export function observe(port: number, name: string): Promise<Socket> {
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  socket.write(observers[name]!(), 'latin1');
  return new Promise((resolve, reject) => {
    socket.once('close', () => reject(new Error(`the observer "${name}" was disconnected`)));
    socket.once('data', (first: Buffer) => {
      const line = first.toString('latin1', 0, 200);
      // Several observers together can need more than the memory for clients.
      if (/^(-(?!ERR the new subscriptions need)|HTTP\/1.1 [^2])/.test(line))
        reject(new Error(`the observer "${name}" was refused: ${line}`));
      else resolve(socket.resume());
    });
  });
}
