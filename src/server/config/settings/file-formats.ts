/*
 * The parsers of configuration files other than dotenv. A library is loaded only when a file of its format is read.
 * CommonJS libraries are used through `default`, because that is their only export in the published bundle.
 */

import { isSecretOrLocation, settingOfKey } from './settings.ts';

/**
 * A syntax error with a message of our own. A library's message must never be shown, because it can quote the file,
 * which can contain secrets.
 */
class FileSyntaxError extends TypeError {}

/** The parsers by file extension. HCL uses HashiCorp's parser, compiled to WebAssembly. */
export const parsers: Readonly<Record<string, (text: string) => Promise<unknown>>> = {
  '.json': parseJson,
  '.toml': parseToml,
  '.yaml': parseYaml,
  '.yml': parseYaml,
  '.hcl': parseHcl,
  '.ini': parseIni,
  '.properties': parseProperties,
};

const syntaxOrDuplicate = 'invalid syntax, or a key that occurs twice';

/** Describes an error of a parser without quoting the file. */
export function describeParseError(error: Error): string {
  if (isTooDeep(error)) return 'its values are nested too deeply';
  return error instanceof FileSyntaxError ? error.message : 'check its syntax, and put values in quotes';
}

const isTooDeep = ({ message }: Error): boolean => /call stack size|excessively nested/i.test(message);

function errorAt(line: number, column: number, problem: string): FileSyntaxError {
  return new FileSyntaxError(`line ${line}, column ${column}: ${problem}`);
}

/** Converts an error code such as `CommaExpected` or `TAB_AS_INDENT` to words. */
function inWords(code: string): string {
  return code.replace(/_|(?<=[a-z])(?=[A-Z])/g, ' ').toLowerCase();
}

/** Parses JSON, keeping numbers as they were written. Otherwise, `1.10` would lose its zero. */
async function parseJson(text: string): Promise<unknown> {
  // `JSON.parse` does not always report a position, and silently uses the last of any duplicate keys.
  const { printParseErrorCode, visit } = await import('jsonc-parser');
  const keySets: Set<string>[] = [];
  const visitor: Parameters<typeof visit>[1] = {
    onObjectBegin: () => void keySets.push(new Set()),
    onObjectEnd: () => void keySets.pop(),
    onObjectProperty(key, _offset, _length, line, column) {
      if (keySets.at(-1)!.has(key)) throw errorAt(line + 1, column + 1, 'this key occurs twice');
      keySets.at(-1)!.add(key);
    },
    onError(code, _offset, _length, line, column) {
      const rules = 'JSON requires double quotes, and allows no comments or trailing commas';
      throw errorAt(line + 1, column + 1, `invalid JSON (${inWords(printParseErrorCode(code))}); ${rules}`);
    },
  };
  visit(text, visitor, { disallowComments: true });
  return JSON.parse(text, (_key, value, context?: { source: string }) =>
    typeof value === 'number' ? context!.source : value,
  );
}

async function parseToml(text: string): Promise<unknown> {
  const { parse, TomlError } = await import('smol-toml');
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError) || isTooDeep(error)) throw error;
    throw errorAt(error.line, error.column, syntaxOrDuplicate);
  }
}

/** Parses YAML, keeping numbers as they were written. Otherwise, `id: 01` would lose its zero. */
async function parseYaml(text: string): Promise<unknown> {
  const { default: yaml } = await import('yaml');
  const document = yaml.parseDocument(text, { logLevel: 'error' });
  // After a warning, for example about an unknown tag, the result is incomplete.
  const [fault] = [...document.errors, ...document.warnings];
  if (fault && isTooDeep(fault)) throw fault;
  if (fault) throw errorAt(fault.linePos![0].line, fault.linePos![0].col, `invalid YAML (${inWords(fault.code)})`);
  yaml.visit(document, {
    Scalar(_key, scalar) {
      if (typeof scalar.value === 'number') scalar.value = scalar.source;
    },
  });
  // A file that contains only comments parses as null.
  return document.toJS() ?? {};
}

async function parseHcl(text: string): Promise<unknown> {
  return (await import('@cdktn/hcl2json')).parse('file', text).catch((error: Error) => {
    const [, line, column] = /file:(\d+),(\d+)-/.exec(error.message) ?? [];
    throw line ? errorAt(Number(line), Number(column), syntaxOrDuplicate) : error;
  });
}

/**
 * Parses INI. Except in others' sections, rejects what the library would accept silently: repeated keys, lines without
 * `=`, and a secret or location that a comment character cuts short.
 */
async function parseIni(text: string): Promise<unknown> {
  const parsed = (await import('ini')).default.parse(text);
  const isShared = Object.hasOwn(parsed, 'dcache');
  const keys = new Set<string>();
  let section: string | undefined;
  for (const [index, line] of text.split(/\r?\n/).entries()) {
    const heading = /^\[([^\]]*)\]\s*$/.exec(line)?.[1];
    section = heading ?? section;
    if (/^\s*([;#]|$)/.test(line) || (isShared && (heading || section !== 'dcache'))) continue;
    const key = /^\s*([^\s=[\]][^=[\]]*)=/.exec(line)?.[1]?.trim();
    if (key === undefined) throw new FileSyntaxError(`line ${index + 1} is not key=value or [dcache]`);
    if (keys.has(key)) throw new FileSyntaxError(`line ${index + 1}: this key occurs twice`);
    keys.add(key);
    const setting = settingOfKey(key);
    if (setting && isSecretOrLocation(setting) && /^[^=]*=\s*(?=[^\s"'])[^#;]*(?<![\s\\])[#;]/.test(line))
      throw new FileSyntaxError(`line ${index + 1}: # or ; would cut the value short; put the value in double quotes`);
  }
  return parsed;
}

async function parseProperties(text: string): Promise<unknown> {
  const { Properties } = await import('properties-file/parser');
  let properties: InstanceType<typeof Properties>;
  try {
    properties = new Properties(text);
  } catch {
    throw new FileSyntaxError('it has \\u without four hex digits; write a backslash as \\\\');
  }
  const repeated = properties.getKeyCollisions()[0]?.nodes.at(-1);
  if (repeated) throw new FileSyntaxError(`line ${repeated.startingLineNumber}: this key occurs twice`);
  return properties.toObject();
}
