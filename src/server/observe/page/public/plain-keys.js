import { fromBytes, fromPercent } from './format.js';
import { readStart } from './redis.js';
import { shownBytes, stringView } from './value.js';

/** Whether a key matches a pattern in which `*` stands for any text. */
function matches(key, pattern) {
  const [first, ...parts] = pattern.split('*');
  const last = parts.pop();
  if (last === undefined) return key === first;
  let at = first.length;
  for (const part of parts) {
    const found = key.indexOf(part, at);
    if (found === -1) return false;
    at = found + part.length;
  }
  return key.startsWith(first) && key.length - last.length >= at && key.endsWith(last);
}

/** Lists the keys of database 0 over plain HTTP, if the UI cannot send Redis commands. See `KeySearch`. */
export class PlainKeys {
  #fetchFromNode;

  /** `fetchFromNode` wraps `fetch` and adds the user's token. */
  constructor(fetchFromNode) {
    this.#fetchFromNode = fetchFromNode;
  }

  async scan(escaped, cursor) {
    const pattern = escaped.replace(/\\([*?[\\])/g, '$1');
    const prefix = pattern
      .split('*')[0]
      .replace(/./gs, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, '0')}`);
    const response = await this.#get(
      `/-/keys?prefix=${prefix}${cursor ? `&cursor=${encodeURIComponent(cursor)}` : ''}`,
    );
    const page = await response.json();
    const keys = page.keys.map((key) => ({ ...key, path: key.key, key: fromPercent(key.key.replace(/^\?key=/, '')) }));
    return { keys: keys.filter(({ key }) => matches(key, pattern)), cursor: page.cursor };
  }

  async describe(keys) {
    return keys;
  }

  async view({ path }) {
    const response = await this.#get(`/${path}`);
    const read = async (from, maxBytes) =>
      fromBytes(new Uint8Array(await (await readStart(from, maxBytes)).arrayBuffer()));
    const length = Number(response.headers.get('content-length'));
    const readWhole = async () => read(await this.#get(`/${path}`), Number.MAX_SAFE_INTEGER);
    return stringView(await read(response, shownBytes), length, response.headers.get('content-type'), readWhole);
  }

  async #get(path) {
    const response = await this.#fetchFromNode(path);
    if (!response.ok) throw new Error((await response.text()).trim());
    return response;
  }
}
