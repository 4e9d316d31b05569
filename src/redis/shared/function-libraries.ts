import { ByteReader, ByteWriter } from '#base';
import { RespError, splitLine } from '#protocol/commands';
import { textOf } from '../syntax/arguments.ts';

/*
 * The libraries of functions and the settings of CONFIG SET, as the value of `librariesKey`:
 *
 *   format:u8 (1) | count:varint | count x library | any number of settings
 *   library       name:text | code:bytes | count:varint | count x function
 *   function      name:text | hasDescription:u8 | description:text | flags:u8, one bit for each of `functionFlags`
 *   setting       name:text | value:text
 *
 * Versions up to 0.4.0 ignore everything after the libraries, so they can read a log, snapshot or backup that contains
 * settings (docs/design/capacity.md#settings).
 */

const formatVersion = 1;
const lineFeed = 0x0a;
/** Maximum number of libraries. Their total size is bounded by the value size limit. */
const maxLibraries = 1_000;

/** Listed in the order that Redis returns them. Append only: the indexes are stored as bit positions. */
export const functionFlags = [
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
  'allow-key-locking',
] as const;
export type FunctionFlag = (typeof functionFlags)[number];

export interface LibraryFunction {
  readonly name: string;
  readonly description: string | undefined;
  readonly flags: readonly FunctionFlag[];
}

export interface FunctionLibrary {
  readonly name: string;
  /** The source, including the first line that names the engine and the library. */
  readonly code: Uint8Array;
  readonly functions: readonly LibraryFunction[];
}

const invalidNameMessage =
  'ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long';

/**
 * Reads the first line of a library, such as `#!lua name=tools`, and returns the name. Throws Redis-compatible errors.
 */
export function parseLibraryName(code: Uint8Array): string {
  // The code must start with `#!`.
  if (code[0] !== 0x23 || code[1] !== 0x21) throw new RespError('ERR Missing library metadata');
  const lineEnd = code.indexOf(lineFeed);
  const words = lineEnd === -1 ? undefined : splitLine(code.subarray(0, lineEnd));
  const [engine, ...options] = words?.map(textOf) ?? [];
  if (engine === undefined) throw new RespError('ERR Invalid library metadata');
  let name: string | undefined;
  for (const option of options) {
    if (!/^name=/i.test(option)) throw new RespError(`ERR Invalid metadata value given: ${option}`);
    if (name !== undefined) throw new RespError('ERR Invalid metadata value, name argument was given multiple times');
    name = option.slice('name='.length);
  }
  if (name === undefined) throw new RespError('ERR Library name was not given');
  if (!/^\w+$/.test(name)) throw new RespError(invalidNameMessage);
  if (!/^#!lua$/i.test(engine)) throw new RespError(`ERR Engine '${engine.slice(2)}' not found`);
  return name;
}

/** Returns the code without its shebang line. The line break is kept so that errors report the right line numbers. */
export function sourceOf({ code }: Pick<FunctionLibrary, 'code'>): Uint8Array {
  return code.subarray(code.indexOf(lineFeed));
}

/** An immutable snapshot of the cluster's function libraries. */
export class FunctionLibraries {
  readonly all: readonly FunctionLibrary[];
  /** The values from CONFIG SET, which are stored in the same entry as the libraries. */
  readonly settings: ReadonlyMap<string, string>;
  /** Keyed by lowercase name, because function calls in Redis are case-insensitive. */
  readonly #functions = new Map<string, readonly [FunctionLibrary, LibraryFunction]>();

  /** Indexes the libraries' functions. Throws a `RespError` if two functions have the same name. */
  constructor(libraries: readonly FunctionLibrary[], settings: Iterable<readonly [string, string]> = []) {
    this.all = libraries;
    this.settings = new Map(settings);
    for (const library of libraries)
      for (const definition of library.functions) {
        const lowercaseName = definition.name.toLowerCase();
        if (this.#functions.has(lowercaseName)) throw new RespError(`ERR Function ${definition.name} already exists`);
        this.#functions.set(lowercaseName, [library, definition]);
      }
  }

  get functionCount(): number {
    return this.#functions.size;
  }

  find(name: string): readonly [FunctionLibrary, LibraryFunction] | undefined {
    return this.#functions.get(name.toLowerCase());
  }

  /**
   * Returns a copy with libraries added, and without `settings`. Throws a `RespError` on a name conflict, but
   * `mayReplace` allows overwriting a library of the same name.
   */
  with(newLibraries: readonly FunctionLibrary[], mayReplace: boolean): FunctionLibraries {
    const names = new Set(newLibraries.map(({ name }) => name));
    const existing = this.all.find(({ name }) => names.has(name));
    if (existing && !mayReplace) throw new RespError(`ERR Library ${existing.name} already exists`);
    const libraries = [...this.all.filter(({ name }) => !names.has(name)), ...newLibraries];
    if (libraries.length > maxLibraries) throw new RespError(`ERR there can be at most ${maxLibraries} libraries`);
    return new FunctionLibraries(libraries);
  }

  /** Returns a copy without the named library and without `settings`, or undefined if there is no such library. */
  without(name: string): FunctionLibraries | undefined {
    const libraries = this.all.filter((library) => library.name !== name);
    return libraries.length === this.all.length ? undefined : new FunctionLibraries(libraries);
  }

  encode(): Uint8Array {
    const writer = new ByteWriter(1_024).u8(formatVersion).varint(this.all.length);
    for (const { name, code, functions } of this.all) {
      writer.text(name).bytes(code).varint(functions.length);
      for (const { name: functionName, description, flags } of functions) {
        const flagBits = flags.reduce((sum, flag) => sum | (1 << functionFlags.indexOf(flag)), 0);
        writer
          .text(functionName)
          .u8(Number(description !== undefined))
          .text(description ?? '')
          .u8(flagBits);
      }
    }
    for (const [name, value] of this.settings) writer.text(name).text(value);
    return writer.copy();
  }

  /** Decodes the stored libraries, treating undefined as none. Throws if they are malformed or in a newer format. */
  static decode(bytes: Uint8Array | undefined): FunctionLibraries {
    if (!bytes) return new FunctionLibraries([]);
    const reader = new ByteReader(bytes);
    const storedFormat = reader.u8();
    if (storedFormat !== formatVersion)
      throw new Error(
        `the stored functions have unsupported format ${storedFormat}; a newer version wrote them, so run that version`,
      );

    const libraries = reader.many(() => ({
      name: reader.text(),
      code: reader.bytes(),
      functions: reader.many(readFunction),
    }));
    const settings: [string, string][] = [];
    while (reader.remaining > 0) settings.push([reader.text(), reader.text()]);
    return new FunctionLibraries(libraries, settings);
  }
}

function readFunction(reader: ByteReader): LibraryFunction {
  const name = reader.text();
  const hasDescription = reader.u8() === 1;
  const description = reader.text();
  const flagBits = reader.u8();
  return {
    name,
    description: hasDescription ? description : undefined,
    flags: functionFlags.filter((_, at) => (flagBits & (1 << at)) !== 0),
  };
}
