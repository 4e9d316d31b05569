import { basename, extname } from 'node:path';
import { decodeText, readSmallFile, unreadableFileError } from '#base/text-file';
import type { Dotenv } from './dotenv.ts';
import type { SourceValues } from './effective.ts';
import { readEnvironment } from './environment.ts';
import { hasInvisibleEdge, invisibleCharacterIn } from './invisible-characters.ts';
import { settingNamed, settings } from './settings.ts';
import type { Setting } from './table.ts';
import type { RawValue } from './values.ts';

/** The first marker value for `findNumberLiterals`, chosen to be far from realistic settings. */
const firstMarker = 7_000_000_000_000;

/** The length of `\uXXXX`. */
const unicodeEscapeLength = 6;

type Parser = (text: string, path: string) => unknown | Promise<unknown>;

/**
 * The parsers by file extension. A library is loaded only when a file of its format is read. HCL uses HashiCorp's
 * parser, compiled to WebAssembly. CommonJS libraries are used through `default`, because that is their only export in
 * the published bundle.
 */
const parsers: Readonly<Record<string, Parser>> = {
  '.json': async (text) => {
    const fault = (await import('./json-fault.ts')).findJsonFault(text);
    if (!fault) return JSON.parse(quoteNumbers(text));
    throw Object.assign(new SyntaxError(fault.message), lineAndColumnAt(text, fault.offset));
  },
  '.toml': async (text) => (await import('smol-toml')).parse(text),
  '.yaml': parseYaml,
  '.yml': parseYaml,
  '.hcl': async (text, path) => (await import('@cdktn/hcl2json')).parse(path, text).catch(rethrowHclError),
  '.ini': async (text) => validateIni(text, (await import('ini')).default.parse(text)),
  '.env': async (text, path) => validateDotenv(await readDotenv(text, path)),
  '.properties': async (text) => parseProperties(text, await import('properties-file/parser')),
};

/** Converts the numbers in JSON to strings. Otherwise `1.10` would lose its zero, and long numbers would be rounded. */
function quoteNumbers(text: string): string {
  // Match strings too, so that the digits inside them are left alone.
  return text.replace(/"(?:[^"\\]|\\.)*"?|-?\d[\d.eE+-]*/g, (part) => (part.startsWith('"') ? part : `"${part}"`));
}

/** Parses YAML, keeping numbers as they were written. Otherwise, `id: 01` would lose its zero. */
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

export interface FileValues extends SourceValues {
  readonly warnings: readonly string[];
  /** All variables of a dotenv file, including those of other programs. */
  readonly variables: Readonly<Record<string, string>>;
  /** The variables whose values are in single quotes. */
  readonly quoted: ReadonlySet<string> | undefined;
}

/** Returns the extension that determines a file's format. A name such as `.env.production` counts as `.env`. */
function formatOf(path: string): string {
  const extension = extname(path).toLowerCase();
  return !Object.hasOwn(parsers, extension) && /\.env($|\.)/.test(basename(path)) ? '.env' : extension;
}

/**
 * Reads a configuration file. Its extension determines the format. The keys are flags without their dashes, written
 * with `-` or `_`. In dotenv files, they can be in upper case and begin with `DCACHE_`. A file shared with other
 * programs must use a `dcache` section or this prefix.
 *
 * Throws a `TypeError` that contains the file, the line if it is known, and what is allowed.
 */
export async function readConfigFile(path: string): Promise<FileValues> {
  const format = formatOf(path);
  if (!parsers[format])
    throw new TypeError(`--conf ${path} has an unknown format; the supported formats are ${formats}`);
  let bytes: Buffer;
  try {
    bytes = readSmallFile(path);
  } catch (error) {
    throw unreadableFileError(`--conf ${path}`, error as Error);
  }
  const text = decodeText(bytes);
  if (text === undefined) throw new TypeError(`--conf ${path} is not a UTF-8 text file; save it as UTF-8`);
  try {
    return await parseValues(text, format, path);
  } catch (error) {
    // Point out invisible characters, which cause confusing errors in a file that looks correct in an editor.
    const cause = invisibleCharacterIn(text);
    throw cause
      ? new TypeError(
          `--conf ${path}: ${cause}. This may be the cause of the following error: ${(error as Error).message}`,
        )
      : error;
  }
}

/** Parses a file into its top-level key-value pairs. */
async function parseTopLevel(text: string, format: string, path: string): Promise<Record<string, unknown>> {
  if (/^\s*(```|~~~)/.test(text))
    throw new TypeError(`--conf ${path} begins with a Markdown code fence; remove the first and the last line`);
  let parsed: unknown;
  try {
    parsed = await parsers[format]!(text, path);
  } catch (error) {
    if (text.trim() === '') throw new TypeError(`--conf ${path} is empty; add settings, or start without it`);
    throw new TypeError(`--conf ${path} is invalid: ${describeParseError(error as ParseError)}`);
  }
  // A YAML file that contains only comments parses as null.
  if (parsed === null && format !== '.json') parsed = {};
  if (!isSection(parsed))
    throw new TypeError(`--conf ${path} contains no settings; it must have key-value pairs at its top level`);
  return parsed;
}

/** Extracts the settings from a file's text. In a file shared with other programs, their keys are skipped. */
async function parseValues(text: string, format: string, path: string): Promise<FileValues> {
  const parsed = await parseTopLevel(text, format, path);
  const variables = format === '.env' ? (parsed as Record<string, string>) : {};
  const keys = Object.keys(parsed);
  const ignoredKeyWarnings = (advice: string): string[] =>
    keys
      .filter((key) => !hasPrefix(key) && settingOf(key))
      .map((key) => `--conf ${path} also has settings for other programs, so ${key} has no effect; ${advice}`);
  const { quoted, warnings: dotenvWarnings = [] } = format === '.env' ? await readDotenv(text, path) : {};
  const file = { source: 'file', placeOf: () => path, variables, quoted } as const;
  if (format === '.env' && isSharedDotenv(keys)) {
    const { values, warnings } = readEnvironment(variables, `--conf ${path}`);
    const hints = keys.some(hasPrefix)
      ? ignoredKeyWarnings('prefix it with DCACHE_ if it is meant for dcache')
      : [`--conf ${path} has no dcache settings; check the names, and prefix them with DCACHE_`];
    return { ...file, values, warnings: [...dotenvWarnings, ...warnings, ...hints] };
  }
  const section = sectionOf(parsed);
  const hasNumbers = Object.values(section ?? parsed).some(isNumber);
  const numberLiterals = hasNumbers ? await findNumberLiterals(text, format, path) : undefined;
  return {
    ...file,
    values: toSettingValues(section ?? parsed, numberLiterals, path),
    warnings: section ? ignoredKeyWarnings('move it into the dcache section') : dotenvWarnings,
  };
}

/** Validates a section, and returns its values by setting name. `numberLiterals` comes from `findNumberLiterals`. */
function toSettingValues(
  section: Record<string, unknown>,
  numberLiterals: ReadonlyMap<string, string | undefined> | undefined,
  path: string,
): Map<string, RawValue> {
  const values = new Map<string, RawValue>();
  for (const [key, value] of Object.entries(section)) {
    const setting = settingOf(key) ?? throwUnknownKey(key, path);
    const { name, kind, choices } = setting;
    // A list parses as null if all of its items are commented out.
    if (value === null && kind === 'list') continue;
    if (values.has(name)) throw new TypeError(`--conf ${path}: ${name} is set twice, with different spellings`);
    // YAML parses an empty value as null.
    const isEmpty = value === null && parsers[formatOf(path)] === parseYaml;
    if (isEmpty && protectsData(setting))
      throw new TypeError(`--conf ${path}: ${key} has no value; set one, or remove the key`);
    values.set(name, toRawValue(isEmpty ? '' : value, key, path));
    // An invisible character next to a value becomes part of it, so allow one only in free text such as a name. In
    // `data-dir`, it would put the log outside the intended volume.
    const isFreeText = kind === 'text' && !choices && name !== 'data-dir';
    if (!isFreeText && [value].flat().some(hasInvisibleEdge))
      throw new TypeError(`--conf ${path}: ${key} has an invisible character next to its value`);
    if (isNumber(value)) checkNumberLiteral(numberLiterals?.get(key), key, value, path);
  }
  return values;
}

/** Whether a value that a template failed to fill in could expose or lose data, by switching the setting off. */
function protectsData({ name, group, isSecret = false }: Setting): boolean {
  return isSecret || group === 'security' || group === 'disk' || name === 'first-start-file';
}

/** Returns the file's `dcache` section, if it has one. */
function sectionOf(parsed: Record<string, unknown>): Record<string, unknown> | undefined {
  // HCL parses a section as a list of blocks, and YAML parses an empty section as null.
  const sections = Object.hasOwn(parsed, 'dcache') ? [parsed['dcache'] ?? {}].flat() : [];
  return sections.length === 1 && isSection(sections[0]) ? sections[0] : undefined;
}

function isNumber(value: unknown): value is number | bigint {
  return typeof value === 'number' || typeof value === 'bigint';
}

function isSection(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function hasPrefix(key: string): boolean {
  return /^DCACHE_/i.test(key);
}

/**
 * Whether a dotenv file is shared with other programs. Such a file has unknown keys, and either uses the `DCACHE_`
 * prefix or has no dcache settings at all. If its settings have no prefix, an unknown key counts as a typo.
 */
function isSharedDotenv(keys: readonly string[]): boolean {
  return keys.some((key) => !settingOf(key)) && (keys.some(hasPrefix) || !keys.some(settingOf));
}

function settingOf(key: string): Setting | undefined {
  return settingNamed(
    key
      .replace(/^DCACHE_/i, '')
      .replaceAll('_', '-')
      .toLowerCase(),
  );
}

function throwUnknownKey(key: string, path: string): never {
  const names = settings.map((setting) => setting.name).join(', ');
  throw new TypeError(
    `--conf ${path} has the unknown key ${JSON.stringify(key)}; valid keys are ${names}. If other programs ` +
      'share this file, put these keys in a dcache section, or prefix them with DCACHE_ in a dotenv file',
  );
}

function toRawValue(value: unknown, key: string, path: string): RawValue {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean' || typeof value === 'bigint') return String(value);
  if (Array.isArray(value) && value.every((part) => typeof part === 'string')) return value;
  const displayValue = settingOf(key)?.isSecret ? '(secret)' : JSON.stringify(value);
  throw new TypeError(
    `--conf ${path}: ${key} must be a string, a number, a boolean or a list of strings, got ${displayValue}`,
  );
}

/**
 * Returns the source text of each numeric setting. The parsers report no positions, so this replaces every number with
 * a unique numeric marker and parses the file again. Markers in comments, strings and other sections are harmless.
 */
async function findNumberLiterals(
  text: string,
  format: string,
  path: string,
): Promise<Map<string, string | undefined>> {
  const literalsByMarker = new Map<unknown, string>();
  // Matches a separator and a number that is the whole value, up to a delimiter, a comment or the end of the line.
  const numberPattern = /([=:])([ \t]*'?)([-+]?(?:\d[\w.+-]*|inf|nan))(?='?[ \t]*(?:$|[,;}#/]))/gm;
  const markedText = text.replace(numberPattern, (all, separator: string, space: string, literal: string) => {
    // Only HCL assigns with a colon. In TOML, it is part of a time.
    if (separator === ':' && format !== '.hcl') return all;
    const marker = firstMarker + literalsByMarker.size;
    literalsByMarker.set(marker, literal);
    return `${separator}${space}${marker}`;
  });
  const parsed = (await parsers[format]!(markedText, path)) as Record<string, unknown>;
  return new Map(
    Object.entries(sectionOf(parsed) ?? parsed).map(([key, marker]) => [key, literalsByMarker.get(marker)]),
  );
}

/** Rejects a number that parsing has changed, such as `1.10`, because it may have been meant as a name. */
function checkNumberLiteral(literal: string | undefined, key: string, value: number | bigint, path: string): void {
  if (literal === undefined || literal === String(value)) return;
  const problem = settingOf(key)?.isSecret ? 'would be read as a number' : `= ${literal} would be read as ${value}`;
  throw new TypeError(`--conf ${path}: ${key} ${problem}; put the value in quotes`);
}

/**
 * Rejects repeated settings, and lines without `=`, which the INI parser would accept as keys. Other programs' sections
 * are not checked.
 */
function validateIni(text: string, parsed: Record<string, unknown>): Record<string, unknown> {
  const hasDcacheSection = Object.hasOwn(parsed, 'dcache');
  let isInCheckedSection = !hasDcacheSection;
  // Blank out section headers and other programs' lines, which preserves the line numbers.
  const lines = text.split(/\r?\n/).map((line) => {
    const name = hasDcacheSection ? /^\[([^\]]*)\]\s*$/.exec(line)?.[1] : undefined;
    if (name !== undefined) isInCheckedSection = name === 'dcache';
    return isInCheckedSection && name === undefined ? line : '';
  });
  // A valid line is empty, a comment, or `key=value`.
  checkLines(lines, /^\s*(?:[;#].*|([^\s=[\]][^=[\]]*)=.*)?$/, 'key=value or [dcache]');
  return parsed;
}

async function readDotenv(text: string, path: string): Promise<Dotenv> {
  const { parseDotenv } = await import('./dotenv.ts');
  return parseDotenv(text, path, (key) => hasPrefix(key) || settingOf(key) !== undefined);
}

/** Rejects invalid lines, unless they belong to other programs. Returns the variables. */
function validateDotenv({ variables: parsed, lines }: Dotenv): Record<string, string> {
  const hasForeignVariables = isSharedDotenv(Object.keys(parsed)) && Object.keys(parsed).some(hasPrefix);
  checkLines(
    lines.map((line) => (hasForeignVariables && !line.hasPrefix ? '' : line.text)),
    // A valid line is empty, a comment, or `key=value` or `key: value` with an optional `export`.
    /^\s*(?:#.*|(?:export\s+)?([\w.-]+)\s*[=:].*)?$/,
    'key=value',
  );
  return parsed;
}

/**
 * Throws for a line that does not match `linePattern` and for a setting that occurs twice. The pattern captures the
 * key. `expectedForm` describes a valid line. The error does not quote the line, because it can contain a secret.
 */
function checkLines(lines: readonly string[], linePattern: RegExp, expectedForm: string): void {
  const keys = new Set<string>();
  lines.forEach((line, i) => {
    const match = linePattern.exec(line);
    if (!match) throw new TypeError(`line ${i + 1} is not ${expectedForm}`);
    const key = match[1]?.trim();
    if (key === undefined || !settingOf(key)) return;
    if (keys.has(key)) throw new TypeError(`line ${i + 1}: the key ${JSON.stringify(key)} occurs twice`);
    keys.add(key);
  });
}

function parseProperties(text: string, library: typeof import('properties-file/parser')): Record<string, string> {
  // Find invalid `\u` escapes here, because the parser does not report their position. The pattern consumes every
  // escape, so an escaped backslash before a `u` is not mistaken for one.
  for (const { 0: match, index } of withoutComments(text).matchAll(/\\(?:u[\da-fA-F]{4}|.)/gs))
    if (match === '\\u')
      throw Object.assign(
        new SyntaxError(`${text.slice(index, index + unicodeEscapeLength).split(/\s/, 1)[0]} is not a valid escape`),
        lineAndColumnAt(text, index),
      );
  const properties = new library.Properties(text);
  const [collision] = properties.getKeyCollisions();
  if (collision)
    throw new TypeError(
      `line ${collision.nodes.at(-1)?.startingLineNumber}: the key ${JSON.stringify(collision.key)} occurs twice`,
    );
  return properties.toObject();
}

/** Replaces comments with spaces, which preserves positions. A continuation line is not a comment. */
function withoutComments(text: string): string {
  let isContinued = false;
  return text.replace(/[^\r\n]*(?:\r\n|\r|\n|$)/g, (line) => {
    if (!isContinued && /^[ \t\f]*[#!]/.test(line)) return line.replace(/[^\r\n]/g, ' ');
    // A line continues if it ends with an odd number of backslashes.
    isContinued = /(?:^|[^\\])(?:\\\\)*\\[\r\n]+$/.test(line);
    return line;
  });
}

/**
 * Rethrows an HCL parser error with its position. The message gives it as `file:line,column-line,column: `, where the
 * second line number is optional.
 */
function rethrowHclError(error: Error): never {
  const match = /:(\d+),(\d+)-[\d,]+: /.exec(error.message);
  if (!match || !error.message.endsWith(']')) throw error;
  const message = error.message.slice(match.index + match[0].length, -1);
  throw Object.assign(new SyntaxError(message), { line: Number(match[1]), column: Number(match[2]) });
}

/** A parser error. TOML reports its position in `line` and `column`, and YAML in `linePos`. */
interface ParseError extends Error {
  readonly line?: number;
  readonly column?: number;
  readonly linePos?: readonly { readonly line: number; readonly col: number }[];
}

/** Formats a parser error, including its position if known. */
function describeParseError({ message, line, column, linePos }: ParseError): string {
  if (/call stack size/i.test(message))
    return 'its values are nested too deeply; a setting must be a string, a number or a list of strings';
  const firstLine = message.split('\n', 1)[0] ?? '';
  if (line !== undefined) return `line ${line}, column ${column}: ${firstLine}`;
  const position = linePos?.[0];
  return position
    ? `line ${position.line}, column ${position.col}: ${firstLine.replace(/ at line \d+, column \d+:$/, '')}`
    : firstLine;
}

function lineAndColumnAt(text: string, offset: number): { readonly line: number; readonly column: number } {
  const precedingLines = text.slice(0, offset).split('\n');
  return { line: precedingLines.length, column: precedingLines.at(-1)!.length + 1 };
}
