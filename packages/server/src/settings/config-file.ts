import { isUtf8 } from 'node:buffer';
import { open } from 'node:fs/promises';
import { extname } from 'node:path';
import type { SourceValues, Written } from './effective.js';
import { findJsonFault } from './json-fault.js';
import { settingNamed, settings } from './settings.js';

/** Maximum size of a configuration file, in bytes. All settings together need less. */
const maxFileBytes = 1_048_576;

type Parser = (text: string, path: string) => unknown | Promise<unknown>;

/**
 * The parsers by file extension. A library is loaded only when a file of its format is read. HCL uses the parser of
 * HashiCorp, compiled to WebAssembly. CommonJS libraries are used through `default`, because the bundle of the
 * installed package has no other exports.
 */
const parsers: Readonly<Record<string, Parser>> = {
  '.json': (text) => {
    const fault = findJsonFault(text);
    if (!fault) return JSON.parse(quoteNumbers(text));
    throw Object.assign(new SyntaxError(fault.what), placeOf(text, fault.offset));
  },
  '.toml': async (text) => (await import('smol-toml')).parse(text),
  '.yaml': parseYaml,
  '.yml': parseYaml,
  '.hcl': async (text, path) => (await import('@cdktn/hcl2json')).parse(path, text).catch(explainHcl),
  '.ini': async (text) => checkedIni(text, (await import('ini')).default.parse(text)),
  '.env': async (text) => checkedDotenv(text, (await import('dotenv')).default.parse(text)),
  '.properties': async (text) => checkedProperties(text, await import('properties-file/parser')),
};

/** Converts the numbers in JSON to strings. Otherwise `1.10` would lose its zero, and long numbers would be rounded. */
function quoteNumbers(text: string): string {
  return text.replace(/"(?:[^"\\]|\\.)*"?|-?\d[\d.eE+-]*/g, (part) => (part.startsWith('"') ? part : `"${part}"`));
}

/** The same for YAML, where `id: 01` is also a number. */
async function parseYaml(text: string): Promise<unknown> {
  const { default: yaml } = await import('yaml');
  const document = yaml.parseDocument(text);
  // After a warning, for example about an unknown tag, the result is incomplete.
  const [fault] = [...document.errors, ...document.warnings];
  if (fault) throw fault;
  yaml.visit(document, {
    Scalar(_key, scalar) {
      if (typeof scalar.value === 'number' || typeof scalar.value === 'bigint') scalar.value = scalar.source;
    },
  });
  return document.toJS();
}

/** All formats that `--conf` reads, for messages. */
const formats =
  'JSON (.json), TOML (.toml), YAML (.yaml, .yml), HCL (.hcl), INI (.ini), dotenv (.env), Java properties (.properties)';

/**
 * Reads a configuration file. Its extension determines the format. The keys are flags without their dashes, written
 * with `-` or `_`. In dotenv files, they can be in upper case and begin with `DCACHE_`.
 *
 * Throws a `TypeError` that contains the file, the line if it is known, and what is allowed.
 */
export async function readConfigFile(path: string): Promise<SourceValues> {
  const parser = parsers[path.endsWith('.env') ? '.env' : extname(path).toLowerCase()];
  if (!parser) throw new TypeError(`--conf ${path} has an unknown format; it takes ${formats}`);
  let bytes: Buffer;
  try {
    bytes = await readLimited(path);
  } catch (error) {
    throw new TypeError(`--conf ${path} cannot be read: ${(error as Error).message}`);
  }
  // Some old editors end lines with a single carriage return.
  const text = decodeText(bytes)?.replace(/\r(?!\n)/g, '\n');
  if (text === undefined) throw new TypeError(`--conf ${path} is not a text file in UTF-8`);
  let parsed: unknown;
  try {
    parsed = await parser(text, path);
  } catch (error) {
    throw new TypeError(`--conf ${path} is broken: ${explain(error as ParseError)}`);
  }
  if (parsed === null && text.trim() === '') parsed = {};
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed))
    throw new TypeError(`--conf ${path} contains no settings; it takes keys with values at its top level`);
  const values = new Map<string, Written>();
  for (const [key, value] of Object.entries(parsed)) {
    const name = settingName(key, path);
    if (values.has(name)) throw new TypeError(`--conf ${path} has ${name} twice, spelled in different ways`);
    values.set(name, written(value, key, path));
    checkAsTyped(text, key, value, path);
  }
  return { source: 'file', values, placeOf: () => path };
}

/** Reads at most one byte more than is allowed, because a device or a pipe reports no size. */
async function readLimited(path: string): Promise<Buffer> {
  const file = await open(path);
  try {
    const parts: Buffer[] = [];
    for (let length = 0; length <= maxFileBytes; ) {
      const { bytesRead, buffer } = await file.read(Buffer.alloc(65_536));
      if (bytesRead === 0) return Buffer.concat(parts);
      parts.push(buffer.subarray(0, bytesRead));
      length += bytesRead;
    }
  } finally {
    await file.close();
  }
  throw new Error(`it has more than ${maxFileBytes} bytes, which is the limit of a configuration file`);
}

/** Decodes UTF-8 with or without a byte order mark, and UTF-16 with one. Undefined for other encodings. */
function decodeText(bytes: Buffer): string | undefined {
  const mark = bytes.subarray(0, 2).toString('hex');
  if (mark === 'fffe' || mark === 'feff')
    return new TextDecoder(mark === 'fffe' ? 'utf-16le' : 'utf-16be').decode(bytes);
  return isUtf8(bytes) ? bytes.toString('utf8').replace(/^\ufeff/, '') : undefined;
}

function settingName(key: string, path: string): string {
  const name = key
    .replace(/^DCACHE_/i, '')
    .replaceAll('_', '-')
    .toLowerCase();
  const setting = settingNamed(name);
  if (setting) return setting.name;
  const names = settings.map((setting) => setting.name).join(', ');
  throw new TypeError(`--conf ${path} has the unknown key ${JSON.stringify(key)}; it takes ${names}`);
}

function written(value: unknown, key: string, path: string): Written {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean' || typeof value === 'bigint') return String(value);
  if (Array.isArray(value) && value.every((part) => typeof part === 'string')) return value;
  throw new TypeError(
    `--conf ${path} has ${key} = ${JSON.stringify(value)}; it takes text, a number, true or false, or a list of texts`,
  );
}

/** Refuses numbers in TOML and HCL whose text differs from their value, because the value may be a name. */
function checkAsTyped(text: string, key: string, value: unknown, path: string): void {
  if (typeof value !== 'number' && typeof value !== 'bigint') return;
  const line = text.split(/\r?\n/).find((one) => one.replace(/^\s*"?/, '').startsWith(key));
  const typed = /=\s*([^\s,;#]+)/.exec(line ?? '')?.[1];
  if (typed !== undefined && typed !== String(value))
    throw new TypeError(`--conf ${path} has ${key} = ${typed}, which is read as ${value}; put it in quotes`);
}

/** The INI parser accepts any line as a key. A line without `=` is a mistake, and a section would hide its keys. */
function checkedIni(text: string, parsed: Record<string, unknown>): Record<string, unknown> {
  checkLines(text, /^\s*(?:[;#].*|([^\s=[\]][^=[\]]*)=.*)?$/);
  return parsed;
}

/** The dotenv parser ignores invalid lines. Here they are errors. */
function checkedDotenv(text: string, parsed: Record<string, string>): Record<string, string> {
  checkLines(text, /^\s*(?:#.*|(?:export\s+)?([\w.-]+)\s*[=:].*)?$/);
  return parsed;
}

/** Throws for a line that does not match `allowed` and for a key that occurs twice. `allowed` captures the key. */
function checkLines(text: string, allowed: RegExp): void {
  const keys = new Set<string>();
  text.split(/\r?\n/).forEach((line, i) => {
    const found = allowed.exec(line);
    if (!found) throw new TypeError(`line ${i + 1} is ${JSON.stringify(line)}, not key=value`);
    const key = found[1]?.trim();
    if (key === undefined) return;
    if (keys.has(key)) throw new TypeError(`line ${i + 1}: the key ${JSON.stringify(key)} occurs twice`);
    keys.add(key);
  });
}

function checkedProperties(text: string, library: typeof import('properties-file/parser')): Record<string, string> {
  // The parser does not report the position. The alternative for other escapes skips backslashes in pairs.
  for (const { 0: found, index } of withoutComments(text).matchAll(/\\(?:u[\da-fA-F]{4}|.)/gs))
    if (found === '\\u')
      throw Object.assign(
        new SyntaxError(`${text.slice(index, index + 6).split(/\s/, 1)[0]} is not a valid escape`),
        placeOf(text, index),
      );
  const properties = new library.Properties(text);
  const [collision] = properties.getKeyCollisions();
  if (collision)
    throw new TypeError(
      `line ${collision.nodes.at(-1)?.startingLineNumber}: the key ${JSON.stringify(collision.key)} occurs twice`,
    );
  return properties.toObject();
}

/** Replaces comments by spaces, so that positions stay. A continued line is not a comment. */
function withoutComments(text: string): string {
  let isContinued = false;
  return text.replace(/[^\r\n]*(?:\r\n|\r|\n|$)/g, (line) => {
    if (!isContinued && /^[ \t\f]*[#!]/.test(line)) return line.replace(/[^\r\n]/g, ' ');
    isContinued = /(?:^|[^\\])(?:\\\\)*\\[\r\n]+$/.test(line);
    return line;
  });
}

/**
 * Extracts the position from an error of the HCL parser: `file:line,column-line,column: ` or without the second line.
 */
function explainHcl(error: Error): never {
  const found = /:(\d+),(\d+)-[\d,]+: /.exec(error.message);
  if (!found || !error.message.endsWith(']')) throw error;
  const message = error.message.slice(found.index + found[0].length, -1);
  throw Object.assign(new SyntaxError(message), { line: Number(found[1]), column: Number(found[2]) });
}

/** The position in the errors of the parsers: `line` and `column` for TOML, `linePos` for YAML. */
interface ParseError extends Error {
  readonly line?: number;
  readonly column?: number;
  readonly linePos?: readonly { readonly line: number; readonly col: number }[];
}

/** The message of a parser with the position, if it is known. */
function explain({ message, line, column, linePos }: ParseError): string {
  const told = message.split('\n', 1)[0] ?? '';
  if (line !== undefined) return `line ${line}, column ${column}: ${told}`;
  const place = linePos?.[0];
  return place ? `line ${place.line}, column ${place.col}: ${told.replace(/ at line \d+, column \d+:$/, '')}` : told;
}

function placeOf(text: string, offset: number): { readonly line: number; readonly column: number } {
  const before = text.slice(0, offset).split('\n');
  return { line: before.length, column: before.at(-1)!.length + 1 };
}
