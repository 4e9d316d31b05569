import {
  type Command,
  CommandType,
  ConditionType,
  keepExpiry,
  ReadLevel,
  type Reply,
  ReplyType,
  RespDouble,
  UpdateType,
} from '#protocol';
import { withIdempotency } from '#server/simulation';
import type { Store } from '#store';
import type { CacheAction, CacheStep } from '../checker/cache-model.ts';
import { ask, askTogether } from '../platform/ask.ts';
import type { SimulatedNode } from '../platform/simulated-node.ts';
import type { Scheduler } from '../scheduler.ts';

/** A request of a client to any node. */
export interface Request {
  /**
   * The keys of the request, as named in the history. Keys that occur together in transactions have one common name.
   */
  readonly keys: string;
  readonly asked: CacheAction;
  /** Whether it can be repeated after an unknown outcome, because it is applied only once. */
  readonly isRepeatable: boolean;
  /** Resolves with the result. */
  send(node: SimulatedNode): Promise<CacheAction>;
}

export const registers = ['a', 'b', 'c'] as const;
export const counter = 'n';
/** A list and a sorted set, which Redis clients use as a queue and for scores. */
const queue = 'q';
const scores = 's';
export const collections: readonly string[] = [queue, scores];

/** Keys that occur together in transactions. The history treats them as one object. */
export interface Accounts {
  readonly keys: readonly string[];
  /** The name of this object. */
  readonly name: string;
}

/** The first accounts are `x`, `y` and `z`, the second `x2`, `y2` and `z2`. */
export function newAccounts(number: number): Accounts {
  const keys = ['x', 'y', 'z'].map((key) => (number === 1 ? key : `${key}${number}`));
  return { keys, name: keys.join('') };
}

export interface RequestWorld {
  readonly scheduler: Scheduler;
  /** Returns a value that was not yet written in this run. */
  nextValue(): string;
  /** The current accounts. */
  accounts(): Accounts;
  /** Whether there are lease reads. */
  readonly usesLease: boolean;
  /** Whether transfers are Lua scripts, which need much more CPU time. */
  readonly usesScripts: boolean;
  /** For a mutation: whether reads on this node need no barrier. */
  readonly skipsBarrier: (node: SimulatedNode) => boolean;
}

/** For each key, the value and revision of a client's last read. */
export type Seen = Map<string, { readonly value: string; readonly revision: number }>;

/** A random request. `seen` are the earlier reads of the client. */
export function randomRequest(world: RequestWorld, seen: Seen): Request {
  const { scheduler } = world;
  const draw = scheduler.below(100);
  if (draw < 60) {
    const key = scheduler.pick(registers);
    if (draw < 28) return read(world, key, seen);
    return scheduler.chance(0.5) ? writeOnce(world, key, seen) : writeByRedis(world, key);
  }
  if (draw < 72) return count(world);
  if (draw < 80) return scheduler.chance(0.6) ? useQueue(world) : score(world);
  return scheduler.pick([deposit, move, readAll, depositAndRead])(world);
}

export function read(world: RequestWorld, key: string, seen?: Seen): Request {
  const { scheduler, usesLease, skipsBarrier } = world;
  const { keys, name } = world.accounts();
  const level = usesLease && scheduler.chance(0.5) ? ReadLevel.lease : ReadLevel.linearizable;
  return {
    keys: keys.includes(key) ? name : key,
    asked: [{ f: 'get', key }],
    isRepeatable: true,
    send: async (node) => {
      const options = { level: skipsBarrier(node) ? ReadLevel.local : level };
      const found = await node.replica.router.read(Buffer.from(key), options);
      const value = textOf(found?.value);
      seen?.set(key, { value, revision: found?.revision ?? 0 });
      return [{ f: 'get', key, value }];
    },
  };
}

/** Sets, sets with a condition, or deletes with an `Idempotency-Key`, like an HTTP client that repeats its requests. */
function writeOnce(world: RequestWorld, key: string, seen: Seen): Request {
  const { scheduler } = world;
  const id = world.nextValue();
  const known = seen.get(key);
  const once = (step: CacheStep, command: Command, answer: (reply: Reply) => CacheStep): Request => ({
    keys: key,
    asked: [step],
    isRepeatable: true,
    send: async ({ replica }) => {
      const reply = await replica.router.write(withIdempotency(command, `id ${id}`));
      return [answer(reply)];
    },
  });
  const bytes = Buffer.from(key);
  if (scheduler.chance(0.15)) {
    const command: Command = { type: CommandType.delete, key: bytes };
    return once({ f: 'delete', key }, command, ({ type }) => {
      expect(type, ReplyType.ok, ReplyType.notFound);
      return { f: 'delete', key, existed: type === ReplyType.ok };
    });
  }
  const set = { type: CommandType.set, key: bytes, value: Buffer.from(id), ttlMs: 0, flags: 0 } as const;
  if (known === undefined || scheduler.chance(0.4))
    return once({ f: 'set', key, value: bare(id) }, set, ({ type }) => {
      expect(type, ReplyType.ok);
      return { f: 'set', key, value: bare(id) };
    });
  // Each value is written only once, so a revision identifies it.
  const { revision, value: from } = known;
  const condition = { type: revision === 0 ? ConditionType.absent : ConditionType.revision, revision };
  const step = { f: 'cas', key, from, to: bare(id) } as const;
  return once(step, { ...set, condition }, ({ type }) => {
    expect(type, ReplyType.ok, ReplyType.preconditionFailed);
    return { ...step, swapped: type === ReplyType.ok };
  });
}

function writeByRedis(world: RequestWorld, key: string): Request {
  if (world.scheduler.chance(0.8)) return write(world, key);
  return {
    keys: key,
    asked: [{ f: 'delete', key }],
    isRepeatable: false,
    send: async (node) => [{ f: 'delete', key, existed: (await ask(node.connect(), 'del', key)) === 1 }],
  };
}

/** Describes the value that a key has in `store` as a write. Undefined if the key is missing. */
export function storedValue(store: Store, key: string): CacheAction | undefined {
  const found = store.withoutTouches(() => store.get(Buffer.from(key)));
  return found && [{ f: 'set', key, value: textOf(found.value) }];
}

export function write({ nextValue }: RequestWorld, key: string): Request {
  const value = nextValue();
  const asked: CacheAction = [{ f: 'set', key, value: bare(value) }];
  return {
    keys: key,
    asked,
    isRepeatable: false,
    send: async (node) => {
      await ask(node.connect(), 'set', key, value);
      return asked;
    },
  };
}

/** Adds to a counter with INCRBY, or with an update under an `Idempotency-Key`. */
function count({ scheduler, nextValue }: RequestWorld): Request {
  const key = counter;
  const amount = 1 + scheduler.below(3);
  if (scheduler.chance(0.25))
    return {
      keys: key,
      asked: [{ f: 'get', key }],
      isRepeatable: true,
      send: async (node) => [{ f: 'get', key, value: textOf(await ask(node.connect(), 'get', key)) }],
    };
  const asked: CacheAction = [{ f: 'add', key, amount }];
  if (scheduler.chance(0.5)) return incrBy(key, key, amount);
  const id = nextValue();
  const update = { type: UpdateType.add, amount: BigInt(amount), expiry: keepExpiry } as const;
  return {
    keys: key,
    asked,
    isRepeatable: true,
    send: async ({ replica }) => {
      const command: Command = { type: CommandType.update, key: Buffer.from(key), update };
      const { type, value } = await replica.router.write(withIdempotency(command, `id ${id}`));
      expect(type, ReplyType.ok);
      return [{ f: 'add', key, amount, sum: Number(textOf(value)) }];
    },
  };
}

/** RPUSH or LPOP. */
function useQueue({ scheduler, nextValue }: RequestWorld): Request {
  const key = queue;
  if (scheduler.chance(0.55))
    return {
      keys: key,
      asked: [{ f: 'pop', key }],
      isRepeatable: false,
      send: async (node) => [{ f: 'pop', key, value: textOf(await ask(node.connect(), 'lpop', key)) }],
    };
  const value = nextValue();
  return {
    keys: key,
    asked: [{ f: 'push', key, value: bare(value) }],
    isRepeatable: false,
    send: async (node) => {
      const length = Number(await ask(node.connect(), 'rpush', key, value));
      return [{ f: 'push', key, value: bare(value), length }];
    },
  };
}

/** ZINCRBY and ZSCORE: a member is a counter. */
function score({ scheduler }: RequestWorld): Request {
  const key = scores;
  if (scheduler.chance(0.3))
    return {
      keys: key,
      asked: [{ f: 'get', key }],
      isRepeatable: true,
      send: async (node) => [{ f: 'get', key, value: scoreText(await ask(node.connect(), 'zscore', key, 'm')) }],
    };
  const amount = 1 + scheduler.below(3);
  return {
    keys: key,
    asked: [{ f: 'add', key, amount }],
    isRepeatable: false,
    send: async (node) => {
      const sum = scoreText(await ask(node.connect(), 'zincrby', key, String(amount), 'm'));
      return [{ f: 'add', key, amount, sum: Number(sum) }];
    },
  };
}

function scoreText(reply: unknown): string {
  if (reply === null || reply === undefined) return 'nil';
  return reply instanceof RespDouble
    ? String(reply.value)
    : reply instanceof Uint8Array
      ? textOf(reply)
      : String(reply);
}

export function deposit({ scheduler, accounts }: RequestWorld): Request {
  const { keys, name } = accounts();
  const key = scheduler.pick(keys);
  const amount = 1 + scheduler.below(9);
  return incrBy(name, key, amount);
}

function incrBy(keys: string, key: string, amount: number): Request {
  return {
    keys,
    asked: [{ f: 'add', key, amount }],
    isRepeatable: false,
    send: async (node) => [
      { f: 'add', key, amount, sum: Number(await ask(node.connect(), 'incrby', key, String(amount))) },
    ],
  };
}

const moveScript = `
local amount = tonumber(ARGV[1])
local one, other = tonumber(redis.call('GET', KEYS[1]) or 0), tonumber(redis.call('GET', KEYS[2]) or 0)
if one < amount then return 0 end
redis.call('SET', KEYS[1], string.format('%d', one - amount))
redis.call('SET', KEYS[2], string.format('%d', other + amount))
return 1`;

/** Reads two keys and writes both, or neither. */
function move({ scheduler, accounts, usesScripts }: RequestWorld): Request {
  const { keys, name } = accounts();
  const key = scheduler.pick(keys);
  const to = scheduler.pick(keys.filter((other) => other !== key));
  const amount = 1 + scheduler.below(9);
  const step = { f: 'move', key, to, amount } as const;
  const send = async (node: SimulatedNode): Promise<CacheAction> => {
    const client = node.connect();
    if (usesScripts)
      return [{ ...step, moved: Number(await ask(client, 'eval', moveScript, '2', key, to, String(amount))) === 1 }];
    for (;;) {
      await ask(client, 'watch', key, to);
      const values = (await ask(client, 'mget', key, to)) as readonly (Uint8Array | undefined)[];
      const [one, other] = values.map((value) => Number(textOf(value, '0'))) as [number, number];
      if (one < amount) return [{ ...step, moved: false }];
      const sets = [['set', key, String(one - amount)] as const, ['set', to, String(other + amount)] as const];
      if (Array.isArray(await askTogether(client, sets))) return [{ ...step, moved: true }];
    }
  };
  return { keys: name, asked: [step], isRepeatable: false, send };
}

/** MGET: all accounts at one moment. */
function readAll({ accounts }: RequestWorld): Request {
  const { keys, name } = accounts();
  return {
    keys: name,
    asked: keys.map((key) => ({ f: 'get', key })),
    isRepeatable: true,
    send: async (node) => {
      const values = (await ask(node.connect(), 'mget', ...keys)) as readonly Uint8Array[];
      return keys.map((key, at) => ({ f: 'get', key, value: textOf(values[at]) }));
    },
  };
}

/** MULTI: adds to an account, reads another one, and adds to that. */
function depositAndRead({ scheduler, accounts }: RequestWorld): Request {
  const { keys, name } = accounts();
  const [key, other] = [scheduler.pick(keys), scheduler.pick(keys)];
  const amount = 1 + scheduler.below(9);
  const asked: CacheAction = [
    { f: 'add', key, amount },
    { f: 'get', key: other },
    { f: 'add', key: other, amount: 1 },
  ];
  return {
    keys: name,
    asked,
    isRepeatable: false,
    send: async (node) => {
      const [sum, value, last] = await askTogether(node.connect(), [
        ['incrby', key, String(amount)],
        ['get', other],
        ['incr', other],
      ]);
      return [
        { f: 'add', key, amount, sum: Number(sum) },
        { f: 'get', key: other, value: textOf(value) },
        { f: 'add', key: other, amount: 1, sum: Number(last) },
      ];
    },
  };
}

/** Removes the dots that make values long. The history does not contain them. */
function bare(value: string): string {
  return value.replace(/\.+$/, '');
}

export function textOf(value: unknown, missing = 'nil'): string {
  return value instanceof Uint8Array ? bare(Buffer.from(value).toString()) : missing;
}

function expect(type: ReplyType, ...allowed: readonly ReplyType[]): void {
  if (!allowed.includes(type)) throw new Error(`a write was answered with reply type ${type}, not ${allowed}`);
}
