/** Random operations over HTTP, gRPC and RESP whose results are the same with and without an engine. */
import type { Random } from '#base';
import type { Client, ClientError } from '#client';
import { type Answer, http } from './harness.ts';
import type { RespWire } from './resp-wire.ts';

/** A node, and a connection to it for each protocol. */
export interface Target {
  readonly port: number;
  readonly client: Client;
  readonly wire: RespWire;
}

export interface Operation {
  readonly description: string;
  /** Returns the results in a form that can be compared between nodes. */
  run(target: Target): Promise<unknown>;
}

/** TTLs are multiples of this time, and are rounded to it, so that the duration of a test does not matter. */
const ttlUnitMs = 10_000_000;
/** In a cluster, the keys of an atomic write must share a hash tag. */
const taggedKeys = ['a', 'b', 'c'].map((tag) => [1, 2, 3].map((number) => `k{${tag}}${number}`));
export const allKeys: readonly string[] = [...taggedKeys.flat(), 'k', 'k}', 'k{}'];
const mediaTypes = ['application/json', 'text/plain', 'image/x-test'];

/** `K` is any key, `A` and `B` share a hash tag, `V` is a value, `N` a number, `M` a member and `T` a TTL. */
const redisCommands = [
  ...['SET K V', 'SET K N', 'SET K V PX T', 'SET K V NX', 'SET K V XX GET', 'GET K', 'GET K', 'GETDEL K', 'STRLEN K'],
  ...['INCRBY K N', 'APPEND K +', 'MSET A V B V', 'MGET K K K', 'DEL K K', 'EXISTS K K', 'TYPE K', 'PERSIST K'],
  ...['PEXPIRE K T', 'RENAME A B', 'RENAMENX A B', 'COPY A B', 'COPY A B REPLACE', 'HSET K M V', 'HGET K M'],
  ...['HDEL K M', 'HINCRBY K M N', 'RPUSH K V V', 'LPOP K', 'LRANGE K 0 -1', 'LMOVE A B LEFT RIGHT', 'SADD K M M'],
  ...['SREM K M', 'SCARD K', 'SMOVE A B M', 'ZADD K N M', 'ZPOPMIN K', 'ZRANGE K 0 -1', 'XADD K 0-* M V', 'XLEN K'],
  ...['SET K V INVALID', "EVAL return(redis.call('EXISTS',KEYS[1])) 1 K", 'ECHO V'],
];

export class OperationGenerator {
  readonly #random: Random;
  readonly #name: string;
  #count = 0;

  /** `name` makes the values and idempotency keys of this generator unique. */
  constructor(random: Random, name: string) {
    this.#random = random;
    this.#name = name;
  }

  next(): Operation {
    return this.#pick([this.#http, this.#http, this.#calls, this.#pipeline, this.#pipeline, this.#rare]).call(this);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  #value(): string {
    return `v${this.#name}.${this.#count++}`;
  }

  #ttlMs(): number {
    return (1 + this.#random.below(5)) * ttlUnitMs;
  }

  #http(): Operation {
    const path = `/${encodeURIComponent(this.#pick(allKeys))}`;
    const [method, query] = this.#pick([
      ['PUT', ''],
      ['PUT', `?ttl=${this.#ttlMs()}ms`],
      ['DELETE', ''],
      ['POST', `?add=2&ttl=${this.#ttlMs()}ms`],
      ['POST', `?touch=${this.#pick(['none', `${this.#ttlMs()}ms`])}`],
    ] as const);
    const conditions = [{}, {}, { 'if-match': '*' }, { 'if-none-match': '*' }, { 'if-match': '"12345"' }];
    const isRepeated = this.#random.below(4) === 0;
    const headers: Record<string, string> = {
      ...(method === 'PUT' && { 'content-type': this.#pick(mediaTypes) }),
      ...(method !== 'POST' && this.#pick(conditions)),
      ...(isRepeated && { 'idempotency-key': this.#value() }),
    };
    const options = { headers, ...(method === 'PUT' && { body: this.#value() }) };
    return {
      description: `${method} ${path}${query} ${JSON.stringify(options)}`,
      run: async ({ port }) => {
        const answers = [await http(port, method, path + query, options)];
        if (isRepeated) answers.push(await http(port, method, path + query, options));
        return answers.map(outcomeOf);
      },
    };
  }

  /** Concurrent calls on a few keys, which the client sends as batches. */
  #calls(): Operation {
    const keys = this.#pick(taggedKeys);
    const calls = Array.from({ length: 1 + this.#random.below(12) }, () => {
      const [key, value, ttlMs] = [this.#pick(keys), this.#value(), this.#ttlMs()];
      const choices: Readonly<Record<string, (client: Client) => Promise<unknown>>> = {
        set: (client) => client.set(key, value, { ttlMs }).then(() => 'set'),
        setNumber: (client) => client.set(key, '7').then(() => 'set'),
        setIfAbsent: (client) => client.set(key, value, { ifAbsent: true }).then(() => 'set'),
        setMany: (client) => client.setMany(keys.slice(1).map((name) => ({ key: name, value }))).then(() => 'set'),
        get: (client) => client.get(key).then((found) => textsOf([found])),
        getMany: (client) => client.getMany([key, 'k']).then((all) => textsOf(all.map((entry) => entry?.value))),
        increment: (client) => client.increment(key, 3, { ttlMs }),
        touch: (client) => client.touch(key, ttlMs),
        delete: (client) => client.delete(key),
      };
      const [name, run] = this.#pick(Object.entries(choices));
      return { description: `${name} ${key}`, run };
    });
    return {
      description: calls.map(({ description }) => description).join(', '),
      run: ({ client }) => Promise.all(calls.map(({ run }) => run(client).catch(({ code }: ClientError) => code))),
    };
  }

  #pipeline(): Operation {
    const isTransaction = this.#random.below(5) === 0;
    const related = this.#pick(taggedKeys);
    const keys = isTransaction || this.#random.below(2) === 0 ? related : allKeys;
    const words: Readonly<Record<string, () => string>> = {
      K: () => this.#pick(keys),
      A: () => this.#pick(related),
      B: () => this.#pick(related),
      V: () => this.#value(),
      N: () => `${this.#random.below(9)}`,
      M: () => this.#pick(['x', 'y', 'z']),
      T: () => `${this.#ttlMs()}`,
    };
    const lines = Array.from({ length: 1 + this.#random.below(20) }, () => this.#pick(redisCommands).split(' '));
    const body = lines.map((line) => line.map((word) => words[word]?.() ?? word));
    const commands = isTransaction ? [['MULTI'], ...body, ['EXEC']] : body;
    return {
      description: commands.map((words) => words.join(' ')).join('; '),
      // The wording of an error depends on the engine's version.
      run: async ({ wire }) => (await wire.pipeline(commands)).map((reply) => reply.replace(/^(-[A-Z]+) .*/gm, '$1')),
    };
  }

  #rare(): Operation {
    const prefix = this.#pick(['k{a}', 'k{b}1', 'k{']);
    return this.#pick<Operation>([
      { description: `deletePrefix ${prefix}`, run: ({ client }) => client.deletePrefix(prefix) },
      { description: 'read the state', run: stateOf },
      { description: 'read the state', run: stateOf },
    ]);
  }
}

/** Treats a collection's JSON as the error that a node with an engine returns for it. */
function textsOf(values: readonly (Uint8Array | undefined)[]): unknown {
  const texts = values.map(String);
  return texts.some((text) => /^[[{]/.test(text)) ? 'precondition-failed' : texts;
}

function outcomeOf({ status, headers, text }: Answer): unknown {
  return [status, headers['dcache-error'] ?? text];
}

const readCommands: Readonly<Record<string, readonly string[]>> = {
  hash: ['HMGET', 'x', 'y', 'z'],
  set: ['SMISMEMBER', 'x', 'y', 'z'],
  list: ['LRANGE', '0', '-1'],
  zset: ['ZRANGE', '0', '-1', 'WITHSCORES'],
  stream: ['XRANGE', '-', '+'],
};

/** Returns all keys with their types, contents, TTLs and media types. */
export async function stateOf({ port, wire }: Target): Promise<unknown> {
  const state: Record<string, unknown> = {};
  for (let cursor: string | undefined = ''; cursor !== undefined;) {
    const { text }: Answer = await http(port, 'GET', `/-/keys${cursor && `?cursor=${encodeURIComponent(cursor)}`}`);
    const page = JSON.parse(text) as {
      readonly keys: readonly { key: string; ttlMs?: number; type?: string; items?: number }[];
      readonly cursor?: string;
    };
    for (const { key, ttlMs = 0, type, items } of page.keys) {
      const ttl = Math.round(ttlMs / ttlUnitMs);
      if (type) {
        const [name, ...args] = readCommands[type]!;
        state[key] = { type, items, ttl, content: await wire.send(name!, decodeURIComponent(key), ...args) };
        continue;
      }
      const { text: content, headers } = await http(port, 'GET', `/${key}`);
      // With an engine, a value loses its media type when it is modified.
      state[key] = { ttl, content, mediaType: content.endsWith('+') ? undefined : headers['content-type'] };
    }
    cursor = page.cursor;
  }
  return { state, count: await wire.send('EXISTS', ...allKeys) };
}
