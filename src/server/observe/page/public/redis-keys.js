import { button, element, table } from './dom.js';
import { count, counted, shown } from './format.js';
import { cell, shownBytes, stringView } from './value.js';

const pageItems = 50;
/** Maximum number of fields shown per stream entry. */
const maxFields = 20;

const pairs = (flat) => Array.from({ length: flat.length / 2 }, (_, at) => [flat[2 * at], flat[2 * at + 1]]);

/** Returns a function that reads one page with HSCAN or SSCAN. */
const cursorPager = (command, toRows) => async (run, key, cursor) => {
  const [next, items] = await run(command, key, cursor ?? '0', 'COUNT', pageItems);
  return { rows: toRows(items), next: next === '0' ? undefined : next };
};

/** Returns a function that reads one page by rank. It fetches an extra item to detect a following page. */
const rankPager = (command, options, toItems) => async (run, key, from) => {
  const at = from ?? 0;
  const items = toItems(await run(command, key, at, at + pageItems, ...options));
  const rows = items.slice(0, pageItems).map((cells, i) => [count(at + i), ...cells.map(cell)]);
  return { rows, next: items.length > pageItems ? at + pageItems : undefined };
};

async function streamPage(run, key, from) {
  const entries = await run('XREVRANGE', key, from ?? '+', '-', 'COUNT', pageItems + 1);
  const toField = ([name, value]) => [element('span', 'field', `${shown(name)} `), cell(value), '  '];
  const rows = entries.slice(0, pageItems).map(([id, flat]) => {
    const fields = pairs(flat.slice(0, 2 * maxFields)).flatMap(toField);
    const view = element('span', '', ...fields);
    const showAll = () => {
      view.replaceChildren();
      for (const field of pairs(flat)) view.append(...toField(field));
    };
    if (flat.length > 2 * maxFields) view.append(button('Show all', showAll, 'link'));
    return [id, view];
  });
  return { rows, next: entries[pageItems]?.[0] };
}

/** For each type of collection: the command for its length, the name of its items, and its table. */
const types = {
  hash: {
    length: 'HLEN',
    names: ['field'],
    columns: { Field: 'data', Value: 'data' },
    page: cursorPager('HSCAN', (flat) => pairs(flat.map(cell))),
  },
  set: {
    length: 'SCARD',
    names: ['member'],
    columns: { Member: 'data' },
    page: cursorPager('SSCAN', (members) => members.map((member) => [cell(member)])),
  },
  list: {
    length: 'LLEN',
    names: ['element'],
    columns: { Index: 'number', Element: 'data' },
    page: rankPager('LRANGE', [], (elements) => elements.map((element) => [element])),
  },
  zset: {
    length: 'ZCARD',
    names: ['member'],
    columns: { Rank: 'number', Member: 'data', Score: 'number' },
    page: rankPager('ZRANGE', ['WITHSCORES'], pairs),
  },
  stream: {
    length: 'XLEN',
    names: ['entry', 'entries'],
    columns: { 'Entry, newest first': 'code', Fields: 'data' },
    page: streamPage,
  },
};

/** Reads a string in chunks, because the size of a reply is limited. */
async function readString(run, key) {
  const partBytes = 16 * 1_048_576;
  let value = '';
  for (let from = 0; from === value.length; from += partBytes)
    value += await run('GETRANGE', key, from, from + partBytes - 1);
  return value;
}

function groupsTable(groups) {
  const columns = { Group: 'data', Consumers: 'number', Pending: 'number', Lag: 'number', 'Last delivered': 'code' };
  const rows = groups.map((flat) => {
    const { name, consumers, pending, lag, 'last-delivered-id': lastId } = Object.fromEntries(pairs(flat));
    // After a deletion in the middle of a stream, the lag is unknown.
    return [shown(name), count(consumers), count(pending), typeof lag === 'number' ? count(lag) : 'unknown', lastId];
  });
  return table(columns, rows);
}

/**
 * A table with buttons for the previous and the next page. `read` takes the position of a page, or undefined for the first.
 * `place.positions` keeps the positions up to the current page, so that a refresh shows the same page.
 */
async function pagedTable(columns, read, place) {
  const frame = element('div');
  const show = async (positions) => {
    const { rows, next } = await read(positions.at(-1));
    // The items of this page may have been deleted.
    if (rows.length === 0 && next === undefined && positions.length > 0) return show(positions.slice(0, -1));
    place.positions = positions;
    const pageButton = (text, to) => {
      const fail = (error) => frame.replaceChildren(element('p', 'quiet', error.message));
      const refocus = () => frame.querySelector(`[value=${text}]`).focus();
      const control = button(text, () => void show(to).then(refocus, fail), 'more');
      return Object.assign(control, { value: text, disabled: !to });
    };
    const previous = pageButton('Previous', positions.length > 0 && positions.slice(0, -1));
    const following = pageButton('Next', next !== undefined && [...positions, next]);
    const number = element('span', 'quiet', `page ${positions.length + 1}`);
    frame.replaceChildren(table(columns, rows));
    if (!previous.disabled || !following.disabled) frame.append(element('div', 'pages', number, previous, following));
  };
  await show(place.positions);
  return frame;
}

/** Lists the keys of the selected database with Redis commands. See `KeySearch`. */
export class RedisKeys {
  #redis;
  #type;

  /** `type` is the element that selects the type of the keys. */
  constructor(redis, type) {
    this.#redis = redis;
    this.#type = type;
  }

  onChange(listener) {
    this.#redis.addEventListener('select', listener);
    this.#type.addEventListener('change', listener);
  }

  async scan(pattern, cursor) {
    // Ignore errors, because the scan below reports them.
    if (cursor === undefined) this.#redis.countKeys().catch(() => {});
    const type = this.#type.value ? ['TYPE', this.#type.value] : [];
    const [next, keys] = await this.#redis.run('SCAN', cursor ?? '0', 'MATCH', pattern, 'COUNT', 500, ...type);
    return { keys: keys.map((key) => ({ key })), cursor: next === '0' ? undefined : next };
  }

  async has(key) {
    const [type] = await this.#redis.pipeline([['TYPE', key]]);
    return typeof type === 'string' && type !== 'none' && type === (this.#type.value || type);
  }

  /** Fetches the metadata of keys, and omits those that no longer exist. */
  async describe(keys) {
    const commands = [['TYPE'], ['PTTL'], ['MEMORY', 'USAGE']];
    const results = await this.#redis.pipeline(keys.flatMap(({ key }) => commands.map((words) => [...words, key])));
    const number = (result) => (typeof result === 'number' ? result : undefined);
    const described = keys.map(({ key }, at) => {
      const [type, ttlMs, size] = results.slice(3 * at, 3 * at + 3);
      return { key, type, ttlMs: number(ttlMs), size: number(size) };
    });
    const collections = described.filter(({ type }) => Object.hasOwn(types, type));
    const lengths = await this.#redis.pipeline(collections.map(({ key, type }) => [types[type].length, key]));
    for (const [at, collection] of collections.entries()) collection.items = number(lengths[at]);
    return described.filter(({ type }) => type !== 'none');
  }

  async view(keyInfo) {
    const { key } = keyInfo;
    const run = (...words) => this.#redis.run(...words);
    const type = await run('TYPE', key);
    if (type === 'string')
      return stringView(await run('GETRANGE', key, 0, shownBytes - 1), await run('STRLEN', key), type, () =>
        readString(run, key),
      );
    if (!Object.hasOwn(types, type))
      throw new Error(type === 'none' ? 'This key no longer exists.' : `The web UI cannot show the type ${type}.`);
    const { length, names, columns, page } = types[type];
    if (keyInfo.place?.type !== type) keyInfo.place = { type, positions: [] };
    const groups = type === 'stream' ? await run('XINFO', 'GROUPS', key) : undefined;
    const summary = [
      type,
      counted(await run(length, key), ...names),
      ...(groups ? [counted(groups.length, 'group')] : []),
    ];
    return [
      element('p', 'quiet', summary.join(' · ')),
      ...(groups?.length > 0 ? [groupsTable(groups)] : []),
      await pagedTable(columns, (position) => page(run, key, position), keyInfo.place),
    ];
  }
}
