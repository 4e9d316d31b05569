import { button, element, onVisible } from './dom.js';
import { bytes, count, counted, fromText, indented, readable, shown, span } from './format.js';

/** Only the beginning of a large value is read, in bytes. */
export const shownBytes = 16_384;
/** One search asks until it has this many keys, or has asked this often. */
const [pageKeys, maxRounds] = [100, 50];

/** Shows the beginning of a string that has `length` bytes. */
export function stringView(start, length, type) {
  const about = [type, bytes(length)];
  if (length > start.length) about.push(`the first ${bytes(start.length)} are shown`);
  const text = readable(start, length <= start.length);
  const json = length <= start.length ? indented(text) : undefined;
  if (json !== undefined) about.push('JSON, formatted');
  return [element('p', 'quiet', about.join(' · ')), element('pre', '', json ?? text)];
}

/**
 * Finds keys by a pattern, and shows the value of one. The source is `RedisKeys` or `PlainKeys`:
 *
 * - `scan(pattern, cursor)` returns `{ keys, cursor }`. The first cursor and the one after the last keys are undefined.
 * - `describe(keys)` returns `{ key, type, items, size, ttlMs }` for each.
 * - `view(key)` returns the elements that show the value.
 * - `onChange(listener)` reports that it has other keys now.
 */
export class KeySearch {
  #source;
  #found;
  #list;
  #value;
  #more;
  #status;
  /** The present search. A late answer to an earlier one is ignored. */
  #search;

  constructor(section, source) {
    this.#source = source;
    this.#found = section.querySelector('.found');
    this.#list = section.querySelector('ul');
    this.#value = section.querySelector('.value');
    this.#more = section.querySelector('.found + .more');
    this.#status = section.querySelector('[role=status]');
    const begin = () => this.#begin(section.querySelector('input').value);
    section.querySelector('form').addEventListener('submit', (event) => {
      event.preventDefault();
      begin();
    });
    this.#more.addEventListener('click', () => void this.#next());
    if (!source.onChange) return;
    source.onChange(begin);
    onVisible(section, (isVisible) => isVisible && !this.#search && begin());
  }

  #begin(text) {
    this.#search = {
      pattern: fromText(/[*?[]/.test(text) ? text : `${text.replaceAll('\\', '\\\\')}*`),
      seen: new Set(),
    };
    this.#list.replaceChildren();
    this.#value.replaceChildren(element('p', 'quiet', 'Choose a key to see its value.'));
    void this.#next();
  }

  async #next() {
    const search = this.#search;
    const { pattern, seen } = search;
    this.#more.hidden = true;
    this.#status.textContent = 'searching';
    try {
      const keys = new Map();
      for (let round = 0; round < maxRounds && keys.size < pageKeys && search === this.#search; round++) {
        const page = await this.#source.scan(pattern, search.cursor);
        for (const one of page.keys) if (!seen.has(one.key)) keys.set(one.key, one);
        search.cursor = page.cursor;
        if (page.cursor === undefined) break;
      }
      const described = await this.#source.describe([...keys.values()].sort((a, b) => (a.key < b.key ? -1 : 1)));
      if (search !== this.#search) return;
      for (const { key } of described) seen.add(key);
      this.#list.append(...described.map((one) => this.#item(one)));
      this.#more.hidden = search.cursor === undefined;
      this.#status.textContent = `${counted(seen.size, 'key')}${search.cursor === undefined ? '' : ' so far'}`;
    } catch (error) {
      if (search === this.#search) this.#status.textContent = error.message;
    }
    this.#found.hidden = this.#search.seen.size === 0;
  }

  #item(about) {
    const { key, type, items, size, ttlMs } = about;
    const name = button(shown(key), () => void this.#show(about, name));
    name.title = name.textContent;
    const kind = items === undefined ? [] : [`${type} · ${count(items)}`];
    const notes = [...kind, ...(ttlMs > 0 ? [`${span(ttlMs / 1_000)} left`] : [])].join(' · ');
    return element('li', '', name, element('span', '', notes), size && element('span', 'size', bytes(size)));
  }

  async #show(about, name) {
    for (const one of this.#list.querySelectorAll('[aria-current]')) one.removeAttribute('aria-current');
    name.setAttribute('aria-current', 'true');
    const view = await this.#source.view(about).catch((error) => [element('p', 'quiet', error.message)]);
    if (name.isConnected && name.hasAttribute('aria-current'))
      this.#value.replaceChildren(element('h3', '', shown(about.key)), ...view);
  }
}
