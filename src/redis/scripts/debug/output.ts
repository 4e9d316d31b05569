import { RespError, type RespReply, RespReplyWriter, RespSimple, type RespVersion } from '#protocol/commands';
import { nameOf } from '#state';
import type { Arguments } from '../../command/command.ts';
import { RefusedCallError } from '../../syntax/errors.ts';
import { quote } from '../../syntax/quoted.ts';

/** The maximum total size of the lines in one reply. */
export const maxOutputBytes = 1_048_576;
/** The estimated memory overhead per line. */
const lineOverheadBytes = 32;
/** The maximum number of arguments shown per command. */
const maxShownArguments = 10;

/** The source of a script, its breakpoints, and the settings of the debugging session. */
export class SourceView {
  readonly lines: readonly string[];
  readonly breakpoints: Set<number> = new Set();
  /** Values are truncated to this length. 0 means no limit. */
  maxLength = 256;
  /** Whether the user has seen the `maxlen` hint. */
  hasShownTruncationHint = false;

  constructor(text: Uint8Array) {
    const lines = nameOf(text).split('\n');
    while (lines.at(-1) === '' || lines.at(-1) === '\r') lines.pop();
    this.lines = lines;
  }
}

/** Collects the output lines of one debugger command, as Latin-1 strings. */
export class DebugOutput {
  readonly #view: SourceView;
  readonly #lines: RespSimple[] = [];
  #bytes = 0;

  constructor(view: SourceView) {
    this.#view = view;
  }

  /** Returns the collected lines followed by `last`, which is included even if the output was truncated. */
  toReply(...last: readonly string[]): RespSimple[] {
    const truncationHint = this.#isFull ? [`<hint> The output was truncated after ${maxOutputBytes} bytes.`] : [];
    return [...this.#lines, ...[...truncationHint, ...last].map(toLine)];
  }

  /** The maximum number of bytes of a value that can be shown. */
  get valueBytes(): number {
    return Math.min(this.#view.maxLength || maxOutputBytes, maxOutputBytes);
  }

  get #isFull(): boolean {
    return this.#bytes > maxOutputBytes;
  }

  add(text: string): void {
    if (this.#isFull) return;
    this.#lines.push(toLine(text.slice(0, maxOutputBytes - this.#bytes)));
    this.#bytes += text.length + lineOverheadBytes;
  }

  /** Adds a line, truncated to the `maxlen` setting. */
  addValue(text: string): void {
    const { maxLength } = this.#view;
    const isTruncated = maxLength > 0 && text.length > maxLength;
    this.add(isTruncated ? `${text.slice(0, maxLength)} ...` : text);
    if (!isTruncated || this.#view.hasShownTruncationHint) return;
    this.#view.hasShownTruncationHint = true;
    this.add("<hint> This value was truncated. Use 'maxlen 0' to show complete values.");
  }

  /** Adds the source lines within `distance` of line `centerLine`. `currentLine` is the next line to run. */
  addSource(centerLine: number, distance: number, currentLine: number): void {
    const last = Math.min(centerLine + distance, this.#view.lines.length);
    for (let line = Math.max(1, centerLine - distance); line <= last && !this.#isFull; line++)
      this.add(this.sourceLine(line, currentLine));
  }

  /** Formats a numbered source line. `->` marks the current line, and `#` a breakpoint. */
  sourceLine(line: number, currentLine: number): string {
    const { breakpoints, lines } = this.#view;
    const marks = `${line === currentLine ? '->' : '  '}${breakpoints.has(line) ? '#' : ' '}`;
    return `${marks}${String(line).padEnd(3)} ${lines[line - 1] ?? '<out of range source code line>'}`;
  }

  /** Adds a command that the script called, and its reply. */
  addCall(args: Arguments, reply: RespReply, version: RespVersion): void {
    if (this.#isFull) return;
    const omissionNote = args.length > maxShownArguments ? ` ... (${args.length - maxShownArguments} more)` : '';
    this.add(`<redis> ${args.slice(0, maxShownArguments).map(nameOf).join(' ')}${omissionNote}`);
    if (reply instanceof RespError) {
      // As in Redis, a command that was not started has no reply.
      const isRefused = reply instanceof RefusedCallError;
      this.add(`<error> ${isRefused ? reply.message.replace(/^ERR /, '') : `-${reply.message}`}`);
      if (isRefused) return;
    }
    this.addValue(`<reply> ${formatReply(reply, version, this.valueBytes)}`);
  }
}

function toLine(text: string): RespSimple {
  return new RespSimple(text.replaceAll(/[\r\n]/g, ' '));
}

/** The delimiters for arrays, sets and maps, by RESP type byte. */
const brackets: Readonly<Record<string, readonly [string, string]>> = {
  '*': ['[', ']'],
  '~': ['~(', ')'],
  '%': ['{', '}'],
};

/** Formats a reply, stopping soon after `maxBytes`. Encodes it first, because its shape depends on the RESP version. */
function formatReply(reply: RespReply, version: RespVersion, maxBytes: number): string {
  const writer = new RespReplyWriter();
  writer.version = version;
  writer.write(reply);
  const bytes = Buffer.concat(writer.take());
  let at = 0;
  let text = '';
  const appendNextElement = (): void => {
    const line = bytes.subarray(at, bytes.indexOf('\r\n', at));
    at += line.length + 2;
    const kind = String.fromCharCode(line[0]!);
    const rest = nameOf(line.subarray(1));
    const count = Number(rest);
    const delimiters = brackets[kind];
    if (kind === ':' || kind === '(') text += rest;
    else if (kind === ',') text += `(double) ${rest}`;
    else if (kind === '#') text += rest === 't' ? '#true' : '#false';
    else if (kind === '_') text += '(null)';
    else if (kind === '+' || kind === '-') text += quote(line);
    else if (count < 0) text += 'NULL';
    else if (delimiters) {
      const isMap = kind === '%';
      const elementCount = isMap ? 2 * count : count;
      text += delimiters[0];
      for (let item = 0; item < elementCount && text.length <= maxBytes; item++) {
        if (item > 0) text += isMap && item % 2 === 1 ? ' => ' : ',';
        appendNextElement();
      }
      text += delimiters[1];
    } else {
      // A bulk string: `count` bytes, followed by CRLF.
      text += quote(bytes.subarray(at, at + Math.min(count, maxBytes)));
      at += count + 2;
    }
  };
  appendNextElement();
  return text;
}
