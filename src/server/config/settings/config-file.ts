import { basename, extname } from 'node:path';
import { readTextFile } from '#base/text-file';
import type { Dotenv } from './dotenv.ts';
import type { SourceValues } from './effective.ts';
import { readEnvironment } from './environment.ts';
import { describeParseError, parsers } from './file-formats.ts';
import { hasInvisibleEdge, invisibleCharacterIn } from './invisible-characters.ts';
import { isSecretOrLocation, settingOfKey, settings } from './settings.ts';
import type { Setting } from './table.ts';
import type { RawValue } from './values.ts';

const maxFileBytes = 1_048_576;

/** All formats that `--conf` reads, for messages. */
const formats =
  'JSON (.json), TOML (.toml), YAML (.yaml, .yml), HCL (.hcl), INI (.ini), dotenv (.env), Java properties (.properties)';

export interface FileValues extends SourceValues, Partial<Pick<Dotenv, 'variables' | 'quoted'>> {
  readonly warnings: readonly string[];
}

interface ConfigFile {
  /** The flag and the path, for messages. */
  readonly name: string;
  readonly format: string;
  readonly text: string;
}

type Contents = Omit<FileValues, 'source' | 'placeOf'>;

/**
 * Reads a configuration file. Its extension determines the format. The keys are flags without their dashes, written
 * with `-` or `_`. In dotenv files, they can be in upper case and begin with `DCACHE_`. A file shared with other
 * programs must use a `dcache` section or this prefix.
 *
 * Throws a `TypeError` that contains the file, the line if it is known, and what is allowed, but never a value.
 */
export async function readConfigFile(path: string): Promise<FileValues> {
  const name = `--conf ${path}`;
  const format = extname(path).toLowerCase();
  const isDotenv = !parsers[format] && (format === '.env' || /\.env($|\.)/.test(basename(path)));
  if (!parsers[format] && !isDotenv)
    throw new TypeError(`${name} has an unknown format; the supported formats are ${formats}`);
  const text = readTextFile(path, name, maxFileBytes);
  // Comments and other programs' lines may have any 8-bit encoding. `expandPlaceholders` checks the values in use.
  if (text.includes('\0')) throw new TypeError(`${name} is not a UTF-8 text file; save it as UTF-8`);
  if (/^\s*(```|~~~)/.test(text))
    throw new TypeError(`${name} begins with a Markdown code fence; remove the first and the last line`);
  try {
    const contents = await (isDotenv ? readDotenv : readSections)({ name, format, text });
    return { source: 'file', placeOf: () => path, ...contents };
  } catch (error) {
    // Point out invisible characters, which cause confusing errors in a file that looks correct in an editor.
    const cause = text.includes('\ufffd')
      ? 'it is not a UTF-8 text file; save it as UTF-8'
      : invisibleCharacterIn(text);
    if (!cause) throw error;
    throw new TypeError(`${name}: ${cause}. This may be the cause of the following error: ${(error as Error).message}`);
  }
}

/** Reads the settings in the `dcache` section, or at the top level if there is no such section. */
async function readSections(file: ConfigFile): Promise<Contents> {
  const parsed = await parsers[file.format]!(file.text).catch((error: Error) => {
    if (file.text.trim() === '') throw new TypeError(`${file.name} is empty; add settings, or start without it`);
    throw new TypeError(`${file.name} is invalid: ${describeParseError(error)}`);
  });
  if (!isSection(parsed))
    throw new TypeError(`${file.name} contains no settings; it must have key-value pairs at its top level`);
  // HCL parses a section as a list of blocks, and YAML parses an empty section as null.
  const [section, ...others] = Object.hasOwn(parsed, 'dcache') ? [parsed['dcache'] ?? {}].flat() : [];
  if (!isSection(section) || others.length > 0) return { values: toSettingValues(parsed, file), warnings: [] };
  const warnings = ignoredKeyWarnings(Object.keys(parsed), file, 'move it into the dcache section');
  return { values: toSettingValues(section, file), warnings };
}

/**
 * Reads the settings in a dotenv file. A file with unknown keys is shared with other programs, unless its settings have
 * no prefix. In that case, an unknown key counts as a typo.
 */
async function readDotenv(file: ConfigFile): Promise<Contents> {
  const { checkDotenv, parseDotenv } = await import('./dotenv.ts');
  const { variables, quoted, statements } = parseDotenv(file.text);
  const keys = Object.keys(variables);
  const usesPrefix = keys.some(hasPrefix);
  const isShared = keys.some((key) => !settingOfKey(key)) && (usesPrefix || !keys.some(settingOfKey));
  const warnings = checkDotenv(statements, file.name, isShared, (key) =>
    isShared && !hasPrefix(key) ? undefined : settingOfKey(key),
  );
  if (!isShared) return { variables, quoted, values: toSettingValues(variables, file), warnings };
  const environment = readEnvironment(variables, file.name);
  const hints = usesPrefix
    ? ignoredKeyWarnings(keys, file, 'prefix it with DCACHE_ if it is meant for dcache')
    : [`${file.name} has no dcache settings; check the names, and prefix them with DCACHE_`];
  return { variables, quoted, values: environment.values, warnings: [...warnings, ...environment.warnings, ...hints] };
}

function ignoredKeyWarnings(keys: readonly string[], { name }: ConfigFile, advice: string): string[] {
  return keys
    .filter((key) => !hasPrefix(key) && settingOfKey(key))
    .map((key) => `${name} also has settings for other programs, so ${key} has no effect; ${advice}`);
}

/** Validates a section, and returns its values by setting name. */
function toSettingValues(section: Record<string, unknown>, file: ConfigFile): Map<string, RawValue> {
  const values = new Map<string, RawValue>();
  for (const [key, parsedValue] of Object.entries(section)) {
    const setting = settingOfKey(key) ?? throwUnknownKey(key, file);
    const { name, kind, choices, isSecret } = setting;
    const invalid = (problem: string): TypeError => new TypeError(`${file.name}: ${key} ${problem}`);
    // A list parses as null if all of its items are commented out.
    if (parsedValue === null && kind === 'list') continue;
    if (values.has(name)) throw new TypeError(`${file.name}: ${name} is set twice, with different spellings`);
    // YAML parses an empty value as null.
    const isEmpty = parsedValue === null && /ya?ml/.test(file.format);
    if (isEmpty && protectsData(setting)) throw invalid('has no value; set one, or remove the key');
    const value = isEmpty ? '' : parsedValue;
    // TOML and HCL lose a number's spelling, so the name 1.10 would become 1.1.
    if (typeof value === 'number' && (kind === 'text' || isSecret) && !isPlainInteger(value, key, file))
      throw invalid('must be a string, but is a number; put the value in double quotes');
    const syntaxMistake = typeof value === 'string' && findKeptSyntax(value, setting, file.format);
    if (syntaxMistake) throw invalid(syntaxMistake);
    const isList = Array.isArray(value) && value.every((part) => typeof part === 'string');
    if (typeof value === 'object' && !isList)
      throw invalid('must be a string, a number, a boolean or a list of strings');
    // An invisible character next to a value becomes part of it, so allow one only in free text such as a name. In
    // `data-dir`, it would put the log outside the intended volume.
    const isFreeText = kind === 'text' && !choices && name !== 'data-dir';
    if (!isFreeText && [value].flat().some(hasInvisibleEdge))
      throw invalid('has an invisible character next to its value');
    values.set(name, isList ? value : String(value));
  }
  return values;
}

/** Whether the file spells a number as it is printed, unlike `007`, `0x1F` or `1.0`. `key` is a valid setting name. */
function isPlainInteger(value: number, key: string, { text }: ConfigFile): boolean {
  return Number.isSafeInteger(value) && new RegExp(`(?<![\\w-])${key}["']?\\s*=\\s*${value}(?![\\w.])`).test(text);
}

/** Describes quotes or a comment that the format's rules have made part of the value. */
function findKeptSyntax(value: string, setting: Setting, format: string): string | undefined {
  const isQuoted = /^(["']).*\1(\s*[#;].*)?$/s.test(value.trim());
  if (format === '.ini' && isQuoted)
    return 'keeps its quotes, because a comment follows them; move the comment to its own line';
  if (format !== '.properties') return undefined;
  if (isQuoted) return 'has quotes, which are part of the value in a properties file; remove them';
  if (isSecretOrLocation(setting) && /\s[#;!]/.test(value))
    return 'has a comment, which is part of the value in a properties file; move it to its own line';
  return undefined;
}

/** Whether a value that a template failed to fill in could expose or lose data, by switching the setting off. */
function protectsData({ name, group, isSecret = false }: Setting): boolean {
  return isSecret || group === 'security' || group === 'disk' || name === 'first-start-file';
}

function isSection(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function hasPrefix(key: string): boolean {
  return /^DCACHE_/i.test(key);
}

/** A secret on a line of its own can parse as a key, so a key is shown only if it consists of short words. */
function throwUnknownKey(key: string, { name, text }: ConfigFile): never {
  const offset = text.indexOf(key);
  const place = offset < 0 ? '' : ` on line ${text.slice(0, offset).split('\n').length}`;
  const subject = /^([a-z]{1,15}([-_.]|$)){1,5}$/i.test(key) ? `the unknown key "${key}"` : `an unknown key${place}`;
  throw new TypeError(
    `${name} has ${subject}; valid keys are ${settings.map((setting) => setting.name).join(', ')}. If other programs ` +
      'share this file, put these keys in a dcache section, or prefix them with DCACHE_ in a dotenv file',
  );
}
