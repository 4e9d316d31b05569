import { button, element, onVisible, showAge } from './dom.js';
import { bytes, count, counted, fromShown, shown, span } from './format.js';

/** A search stops after `pageKeys` keys or `maxRounds` requests. */
const pageKeys = 100;
const maxRounds = 50;

/**
 * Finds keys by a pattern, and shows the value of one. The source is `RedisKeys` or `PlainKeys`:
 *
 * - `scan(pattern, cursor)` returns `{ keys, cursor }`. The cursor is undefined at the start and at the end.
 * - `describe(keys)` returns `{ key, type, items, size, ttlMs }` for each.
 * - `has(key)` is optional, and tells whether the key exists.
 * - `view(key)` returns the elements that show the value.
 * - `onChange(listener)` reports that the database or the type filter has changed.
 */
export class KeySearch {
  #section;
  #source;
  #results;
  #list;
  #value;
  #more;
  #status;
  /** The current search. A late response to an earlier search is ignored. */
  #search;
  /** The key whose value is shown. A late response for another key is ignored. */
  #openKey;

  constructor(section, source) {
    this.#section = section;
    this.#source = source;
    this.#results = section.querySelector('.found');
    this.#list = section.querySelector('ul');
    this.#value = section.querySelector('.value');
    this.#more = section.querySelector('.found + .more');
    this.#status = section.querySelector('[role=status]');
    const begin = () => this.begin(fromShown(section.querySelector('input').value));
    section.querySelector('form').addEventListener('submit', (event) => {
      event.preventDefault();
      begin();
    });
    this.#more.addEventListener('click', () => void this.#loadMore());
    this.#list.addEventListener('keydown', (event) => this.#moveFocus(event));
    this.#list.addEventListener('focusin', ({ target }) => this.#setTabStop(target));
    if (!source.onChange) return;
    source.onChange(begin);
    onVisible(section, (isVisible) => isVisible && !this.#search && begin());
  }

  /** Input with wildcards is tried both as a pattern and as a prefix, because keys such as `cart[items]` contain them. */
  begin(text, isPrefix = false) {
    const patterns = [`${text.replace(/[*?[\\]/g, '\\$&')}*`];
    if (!isPrefix && /[*?[]/.test(text)) patterns.splice(0, text.includes('*') ? 1 : 0, text);
    this.#openKey = undefined;
    this.#value.replaceChildren(element('p', 'quiet', 'Choose a key to see its value.'));
    this.#restart({ text, patterns });
  }

  /** Repeats the current search, if there is one, and reloads the open value. */
  refresh() {
    if (!this.#search) return;
    this.#restart(this.#search.query);
    if (this.#openKey) void this.#show(this.#openKey);
  }

  #restart(query) {
    this.#search = { query, text: query.text, patterns: [...query.patterns], seen: new Set() };
    this.#list.replaceChildren();
    void this.#loadMore();
  }

  async #loadMore() {
    const search = this.#search;
    const { text, patterns, seen } = search;
    this.#more.hidden = true;
    this.#status.textContent = 'searching';
    try {
      const keys = new Map();
      // A scan can take many rounds to reach the key with exactly this name.
      if (text && !seen.has(text) && (await this.#source.has?.(text))) keys.set(text, { key: text });
      for (let round = 0; round < maxRounds && keys.size < pageKeys && search === this.#search; round++) {
        const page = await this.#source.scan(patterns[0], search.cursor);
        for (const key of page.keys) if (!seen.has(key.key)) keys.set(key.key, key);
        search.cursor = page.cursor;
        if (page.cursor === undefined) patterns.shift();
        if (patterns.length === 0) break;
      }
      const described = await this.#source.describe([...keys.values()].sort((a, b) => (a.key < b.key ? -1 : 1)));
      if (search !== this.#search) return;
      for (const { key } of described) seen.add(key);
      this.#list.append(...described.map((item) => this.#item(item)));
      this.#setTabStop(this.#list.querySelector('[aria-current]') ?? this.#list.querySelector('button'));
      this.#more.hidden = patterns.length === 0;
      showAge(this.#section);
      this.#status.textContent =
        patterns.length === 0 ? counted(seen.size, 'key') : `partial results: ${counted(seen.size, 'key')} so far`;
    } catch (error) {
      if (search === this.#search) this.#status.textContent = error.message;
    }
    this.#results.hidden = this.#search.seen.size === 0;
  }

  /** The list is one tab stop, so that Tab leads from a key to its value. */
  #setTabStop(current) {
    for (const name of this.#list.querySelectorAll('button')) name.tabIndex = name === current ? 0 : -1;
  }

  #moveFocus(event) {
    const names = [...this.#list.querySelectorAll('button')];
    const at = names.indexOf(event.target);
    const next = names[{ ArrowUp: at - 1, ArrowDown: at + 1, Home: 0, End: names.length - 1 }[event.key]];
    if (!next) return;
    event.preventDefault();
    next.focus();
  }

  #item(keyInfo) {
    const { key, type, items, size, ttlMs } = keyInfo;
    const name = button(shown(key), () => void this.#open(keyInfo, name));
    if (key === this.#openKey?.key) name.setAttribute('aria-current', 'true');
    name.title = name.textContent;
    const kind = items === undefined ? [] : [`${type} · ${count(items)}`];
    const notes = [...kind, ...(ttlMs > 0 ? [`${span(ttlMs / 1_000)} left`] : [])].join(' · ');
    return element('li', '', name, element('span', '', notes), size && element('span', 'size', bytes(size)));
  }

  async #open(keyInfo, name) {
    for (const item of this.#list.querySelectorAll('[aria-current]')) item.removeAttribute('aria-current');
    name.setAttribute('aria-current', 'true');
    this.#openKey = keyInfo;
    const title = await this.#show(keyInfo);
    // On a narrow screen, the value is below the list.
    if (title?.getBoundingClientRect().bottom > innerHeight) title.scrollIntoView({ block: 'center' });
  }

  /** Shows a value and returns its title, unless another key has been opened meanwhile. */
  async #show(keyInfo) {
    const view = await this.#source.view(keyInfo).catch((error) => [element('p', 'quiet', error.message)]);
    if (keyInfo !== this.#openKey) return undefined;
    const title = element('h3', '', shown(keyInfo.key));
    this.#value.replaceChildren(title, ...view);
    return title;
  }
}
