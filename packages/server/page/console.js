import { element } from './dom.js';
import { count, fromHex, fromText, shown } from './format.js';

/** Limits for what is shown: the lines of a reply, the bytes of a string, and the commands of the log. */
const maxLines = 500;
const maxStringBytes = 16_384;
const maxCommands = 50;

const escapes = { n: '\n', r: '\r', t: '\t' };

/** Splits a line as redis-cli does. Double quotes allow `\n` and `\xff`; single quotes only `\'`. */
function wordsOf(line) {
  const text = fromText(line);
  const word = /[ \t]*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^ \t"'][^ \t]*))(?=[ \t]|$)/sy;
  const toByte = (_, digits, other) => (digits ? fromHex(digits) : (escapes[other] ?? other));
  const words = [];
  while (word.lastIndex < text.length) {
    const [whole, double, single, plain] = word.exec(text) ?? [];
    if (whole === undefined) throw new Error('Unbalanced quotes, or a missing space after a closing quote.');
    words.push(plain ?? single?.replaceAll("\\'", "'") ?? double.replace(/\\(?:x([\da-f]{2})|(.))/gis, toByte));
  }
  return words;
}

/** What a command would delete, if the user must confirm it. */
function lossOf(words, database) {
  const [name, subcommand] = words.map((word) => word.toUpperCase());
  if (name === 'FLUSHALL') return 'all keys in all databases';
  if (name === 'FLUSHDB') return `all keys in database ${database}`;
  return name === 'FUNCTION' && subcommand === 'FLUSH' ? 'all functions' : undefined;
}

function linesOf(reply) {
  if (reply instanceof Error) return [`(error) ${reply.message}`];
  if (reply === null) return ['(nil)'];
  if (typeof reply === 'string') return reply === '' ? ['""'] : shown(reply, maxStringBytes).split(/\r?\n/);
  if (!Array.isArray(reply)) return [`(integer) ${reply}`];
  if (reply.length === 0) return ['(empty array)'];
  const lines = [];
  for (const [at, one] of reply.entries()) {
    if (lines.length >= maxLines) return [...lines, `… and ${count(reply.length - at)} more`];
    const label = `${at + 1}) `.padStart(String(Math.min(reply.length, maxLines)).length + 2);
    lines.push(...linesOf(one).map((line, i) => (i === 0 ? label : ' '.repeat(label.length)) + line));
  }
  return lines;
}

/** Runs the commands that the user types, with the permissions of the page's token. */
export class Console {
  #redis;
  #log;
  #history = [];
  /** The line of the history that the arrow keys have reached. */
  #at = 0;
  /** Commands run in the order in which they were typed. */
  #last = Promise.resolve();

  constructor(section, redis) {
    this.#redis = redis;
    this.#log = section.querySelector('.log');
    const input = section.querySelector('input');
    const showDatabase = () => {
      section.querySelector('.quiet').textContent = `database ${redis.database}`;
    };
    redis.addEventListener('select', showDatabase);
    showDatabase();
    section.querySelector('form').addEventListener('submit', (event) => {
      event.preventDefault();
      const line = input.value.trim();
      input.value = '';
      if (line === '') return;
      this.#history = [...this.#history.slice(1 - maxCommands), line];
      this.#at = this.#history.length;
      this.#last = this.#last.then(() => this.#enter(line));
    });
    input.addEventListener('keydown', (event) => {
      const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
      if (!step) return;
      event.preventDefault();
      this.#at = Math.max(0, Math.min(this.#history.length, this.#at + step));
      input.value = this.#history[this.#at] ?? '';
    });
  }

  async #enter(line) {
    this.#print('sent', `> ${line}`);
    try {
      this.#print('', linesOf(await this.#run(wordsOf(line))).join('\n'));
    } catch (error) {
      this.#print('failed', error.message);
    }
  }

  async #run(words) {
    const loss = lossOf(words, this.#redis.database);
    if (loss && !confirm(`This deletes ${loss}, on every node. Continue?`)) throw new Error('Not sent.');
    if (words.length !== 2 || words[0].toUpperCase() !== 'SELECT') return this.#redis.runAsUser(words);
    this.#redis.select(words[1]);
    return 'OK';
  }

  #print(className, text) {
    const log = this.#log;
    log.hidden = false;
    log.append(element('pre', className, text));
    while (log.children.length > 2 * maxCommands) log.firstChild.remove();
    log.scrollTop = log.scrollHeight;
  }
}
