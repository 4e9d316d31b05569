import { element } from './dom.js';
import { count, fromHex, fromText, shown } from './format.js';

/** Display limits: lines per reply, bytes per string, and commands in the scrollback. */
const maxLines = 500;
const maxStringBytes = 16_384;
const maxCommands = 50;

const escapes = { n: '\n', r: '\r', t: '\t' };

/** Splits a line as redis-cli does. Double quotes allow `\n` and `\xff`; single quotes only `\'`. */
function splitArguments(line) {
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

/** Describes what a destructive command deletes. Returns undefined if the command needs no confirmation. */
function describeDeletion(words, database) {
  const [name, subcommand] = words.map((word) => word.toUpperCase());
  if (name === 'FLUSHALL') return 'all keys in all databases';
  if (name === 'FLUSHDB') return `all keys in database ${database}`;
  return name === 'FUNCTION' && subcommand === 'FLUSH' ? 'all functions' : undefined;
}

const noTransactions = 'Each command runs on its own connection. For a transaction, use a Redis client or a script.';
const adviceByCommand = new Map([
  ...['MULTI', 'EXEC', 'DISCARD', 'WATCH'].map((name) => [name, noTransactions]),
  ['AUTH', "The console uses the page's token. To use another one, sign out."],
]);

function formatReply(reply) {
  if (reply instanceof Error) return [`(error) ${reply.message}`];
  if (reply === null) return ['(nil)'];
  if (typeof reply === 'string') return reply === '' ? ['""'] : shown(reply, maxStringBytes).split(/\r?\n/);
  if (!Array.isArray(reply)) return [`(integer) ${reply}`];
  if (reply.length === 0) return ['(empty array)'];
  const lines = [];
  for (const [at, item] of reply.entries()) {
    if (lines.length >= maxLines) return [...lines, `… and ${count(reply.length - at)} more`];
    const label = `${at + 1}) `.padStart(String(Math.min(reply.length, maxLines)).length + 2);
    lines.push(...formatReply(item).map((line, i) => (i === 0 ? label : ' '.repeat(label.length)) + line));
  }
  return lines;
}

/** Runs the commands that the user types, with the permissions of the page's token. */
export class Console {
  #redis;
  #log;
  #history = [];
  /** The history entry selected with the arrow keys. */
  #historyIndex = 0;
  /** Commands run in the order in which they were typed. */
  #queue = Promise.resolve();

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
      this.#historyIndex = this.#history.length;
      this.#queue = this.#queue.then(() => this.#enter(line));
    });
    input.addEventListener('keydown', (event) => {
      const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
      if (!step) return;
      event.preventDefault();
      this.#historyIndex = Math.max(0, Math.min(this.#history.length, this.#historyIndex + step));
      input.value = this.#history[this.#historyIndex] ?? '';
    });
  }

  async #enter(line) {
    this.#print('sent', `> ${line}`);
    try {
      this.#print('', formatReply(await this.#run(splitArguments(line))).join('\n'));
    } catch (error) {
      this.#print('failed', error.message);
    }
  }

  async #run(words) {
    const advice = adviceByCommand.get(words[0].toUpperCase());
    if (advice) throw new Error(advice);
    const deletion = describeDeletion(words, this.#redis.database);
    if (deletion && !confirm(`This deletes ${deletion}, on every node. Continue?`)) throw new Error('Not sent.');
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
