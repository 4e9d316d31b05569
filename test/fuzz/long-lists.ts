// Commands whose long lists name items that exist. Random arguments seldom do, so they miss most of the work.

import { type Draft, type Part, repeated, sizeWord } from './words.ts';

const list = (...words: string[]): Part => repeated(words, { times: 1 });

function counted(word: string, ...words: string[]): Draft {
  const size = { times: 1 };
  return [word, sizeWord(size), repeated(words, size)];
}

const members = (name: string): Draft => [name, 'long', list('{n}')];
const fields = (name: string, ...options: string[]): Draft => [name, 'long', ...options, ...counted('FIELDS', '{n}')];
const ids = list('{n}-0');

/** For each type, a command that fills a key, and those that use its items. */
export const longLists: readonly (readonly [fill: Draft, uses: readonly Draft[]])[] = [
  [members('SADD'), ['SADD', 'SMISMEMBER', 'SREM'].map(members)],
  [members('RPUSH'), [members('LPUSH')]],
  [
    ['GEOADD', 'long', list('13.{n}', '38.{n}', '{n}')],
    [...['ZMSCORE', 'GEOPOS', 'GEOHASH', 'ZREM'].map(members), ['ZADD', 'long', list('{n}', '{n}')]],
  ],
  [
    ['HSETEX', 'long', 'EX', '100000', ...counted('FIELDS', '{n}', '1')],
    [
      ...['HMGET', 'HDEL'].map(members),
      ...['HTTL', 'HPERSIST', 'HGETDEL', 'HGETEX'].map((name) => fields(name)),
      fields('HEXPIRE', '200000'),
      fields('HGETEX', 'PERSIST'),
    ],
  ],
  [
    ['XGROUP', 'CREATE', 'long', 'a', '0', 'MKSTREAM'],
    [
      ['XDEL', 'long', ids],
      ['XACK', 'long', 'a', ids],
      ['XCLAIM', 'long', 'a', 'a', '0', ids, 'FORCE'],
      ['XDELEX', 'long', 'DELREF', ...counted('IDS', '{n}-0')],
      ['XACKDEL', 'long', 'a', ...counted('IDS', '{n}-0')],
    ],
  ],
];
