import { count, toBytes } from './format.js';

const timeoutMs = 30_000;
/** Maximum size of a response. */
const maxResponseBytes = 32 * 1_048_576;
const databases = 16;

/** The first bytes of a response. */
export async function readStart(response, maxBytes) {
  const reader = response.body.getReader();
  const parts = [];
  for (let length = 0; length < maxBytes; length += parts.at(-1).length) {
    const { done, value } = await reader.read();
    if (done) break;
    parts.push(value);
  }
  void reader.cancel();
  return new Blob(parts).slice(0, maxBytes);
}

function decodeResult(result) {
  if (Array.isArray(result)) return result.map(decodeResult);
  if (result?.error !== undefined) return new Error(result.error);
  return typeof result === 'string' ? atob(result) : result;
}

/** A JSON reviver that preserves integers beyond the safe range. */
const reviveBigInt = (_, value, context) =>
  typeof value === 'number' && !Number.isSafeInteger(value) && context ? BigInt(context.source) : value;

/** Sends Redis commands to the database that the user has chosen. Strings have one character per byte. */
export class Redis extends EventTarget {
  #fetchFromNode;
  #selector;
  #queue = Promise.resolve();

  /** `fetchFromNode` wraps `fetch` and adds the user's token. `selector` is the element that selects the database. */
  constructor(fetchFromNode, selector) {
    super();
    this.#fetchFromNode = fetchFromNode;
    this.#selector = selector;
    selector.append(...Array.from({ length: databases }, (_, at) => new Option(`Database ${at}`, at)));
    selector.addEventListener('change', () => this.dispatchEvent(new Event('select')));
  }

  get database() {
    return Number(this.#selector.value);
  }

  select(database) {
    if (!/^\d+$/.test(database) || Number(database) >= databases) throw new Error('ERR DB index is out of range');
    this.#selector.value = Number(database);
    this.dispatchEvent(new Event('select'));
  }

  /** Writes the number of keys beside each database. */
  async countKeys() {
    const info = await this.run('INFO', 'keyspace');
    for (const option of this.#selector.options) {
      const keys = new RegExp(`^db${option.value}:keys=(\\d+)`, 'm').exec(info)?.[1];
      option.text = `Database ${option.value}${keys ? ` (${count(Number(keys))})` : ''}`;
    }
  }

  /** Returns the result of each command, or its `Error`. The reads count neither in the charts nor for eviction. */
  async pipeline(commands, database = this.database) {
    if (commands.length === 0) return [];
    return (await this.#enqueue([['CLIENT', 'NO-TOUCH', 'ON'], ...commands], database)).slice(1);
  }

  /** Runs a console command. Unlike `pipeline`, it affects statistics and eviction. */
  async runAsUser(words) {
    const [result] = await this.#enqueue([words], this.database);
    this.dispatchEvent(new Event('command'));
    if (result instanceof Error) throw result;
    return result;
  }

  /** One request runs at a time, because CLIENT LIST would show the others. */
  #enqueue(commands, database) {
    const results = this.#queue.then(() => this.#send(commands, database));
    this.#queue = results.catch(() => {});
    return results;
  }

  async #send(commands, database) {
    // The node preserves non-UTF-8 bytes unless it sees a non-ASCII `\u` escape, so hide literal backslashes.
    const body = toBytes(JSON.stringify(commands).replaceAll('\\\\', '\\u005c'));
    const response = await this.#fetchFromNode(`/-/redis/${database === 0 ? '' : `${database}/`}pipeline`, {
      method: 'POST',
      body,
      headers: { 'upstash-encoding': 'base64' },
      signal: AbortSignal.timeout(timeoutMs),
    });
    const start = await readStart(response, maxResponseBytes);
    if (start.size === maxResponseBytes) throw new Error('The reply is too large for the web UI.');
    const parsed = JSON.parse(await start.text(), reviveBigInt);
    if (!response.ok) throw new Error(parsed.error);
    return parsed.map((reply) =>
      reply.result === 'OK' ? 'OK' : decodeResult('error' in reply ? reply : reply.result),
    );
  }

  /** Like `pipeline`, but rejects with the first error. */
  async all(commands, database) {
    const results = await this.pipeline(commands, database);
    for (const result of results) if (result instanceof Error) throw result;
    return results;
  }

  async run(...words) {
    return (await this.all([words]))[0];
  }
}
