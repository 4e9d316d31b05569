import { count, toBytes } from './format.js';

const timeoutMs = 30_000;
/** The page reads at most this much of an answer, in bytes. */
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

function decoded(result) {
  if (Array.isArray(result)) return result.map(decoded);
  if (result?.error !== undefined) return new Error(result.error);
  return typeof result === 'string' ? atob(result) : result;
}

/** Keeps integers exact that are too large for a number. */
const exact = (_, value, context) =>
  typeof value === 'number' && !Number.isSafeInteger(value) && context ? BigInt(context.source) : value;

/** Sends Redis commands to the database that the user has chosen. Strings have one character for each byte. */
export class Redis extends EventTarget {
  #ask;
  #choice;
  #last = Promise.resolve();

  /** `ask` is `fetch` with the token of the page. `choice` is the element that selects the database. */
  constructor(ask, choice) {
    super();
    this.#ask = ask;
    this.#choice = choice;
    choice.append(...Array.from({ length: databases }, (_, at) => new Option(`Database ${at}`, at)));
    choice.addEventListener('change', () => this.dispatchEvent(new Event('select')));
  }

  get database() {
    return Number(this.#choice.value);
  }

  select(database) {
    if (!/^\d+$/.test(database) || Number(database) >= databases) throw new Error('ERR DB index is out of range');
    this.#choice.value = Number(database);
    this.dispatchEvent(new Event('select'));
  }

  /** Writes the number of keys beside each database. */
  async countKeys() {
    const info = await this.run('INFO', 'keyspace');
    for (const option of this.#choice.options) {
      const keys = new RegExp(`^db${option.value}:keys=(\\d+)`, 'm').exec(info)?.[1];
      option.text = `Database ${option.value}${keys ? ` (${count(Number(keys))})` : ''}`;
    }
  }

  /** Returns the result of each command, or its `Error`. The reads count neither in the charts nor for eviction. */
  async pipeline(commands, database = this.database) {
    if (commands.length === 0) return [];
    return (await this.#inTurn([['CLIENT', 'NO-TOUCH', 'ON'], ...commands], database)).slice(1);
  }

  /** Runs a command of the user, which counts like that of any client. */
  async runAsUser(words) {
    const [result] = await this.#inTurn([words], this.database);
    if (result instanceof Error) throw result;
    return result;
  }

  /** One request runs at a time, because CLIENT LIST would show the others. */
  #inTurn(commands, database) {
    const results = this.#last.then(() => this.#send(commands, database));
    this.#last = results.catch(() => {});
    return results;
  }

  async #send(commands, database) {
    // The node keeps bytes that are not UTF-8, unless it sees what looks like the escape of such a character.
    const body = toBytes(JSON.stringify(commands).replaceAll('\\\\', '\\u005c'));
    const response = await this.#ask(`/-/redis/${database === 0 ? '' : `${database}/`}pipeline`, {
      method: 'POST',
      body,
      headers: { 'upstash-encoding': 'base64' },
      signal: AbortSignal.timeout(timeoutMs),
    });
    const start = await readStart(response, maxResponseBytes);
    if (start.size === maxResponseBytes) throw new Error('The reply is too large for the web UI.');
    const parsed = JSON.parse(await start.text(), exact);
    if (!response.ok) throw new Error(parsed.error);
    return parsed.map((one) => (one.result === 'OK' ? 'OK' : decoded('error' in one ? one : one.result)));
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
