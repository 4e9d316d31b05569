import { createHash } from 'node:crypto';
import { LuaError, type LuaHost, LuaMachine, type LuaSource } from '#lua';
import { DcacheError, RespError, type RespReply } from '#protocol/commands';
import { redisVersion, redisVersionNumber } from '../syntax/version.ts';
import { type FunctionFlag, FunctionLibraries, functionFlags } from './function-libraries.ts';
import { typedReplies } from './lua-values.ts';
import { ScriptCache, writersOwner } from './script-cache.ts';
import { startTimeLimit, type TimeLimitOptions } from './script-time-limit.ts';

const alwaysZero = (): number => 0;

export interface Script extends LuaSource {
  /** The whole script. Unlike `source`, it includes the shebang line. */
  readonly text: Uint8Array;
  /** The flags of the shebang line, or undefined if the script has none. */
  readonly flags: readonly FunctionFlag[] | undefined;
}

/** Parses, caches and runs this node's scripts and function libraries. The Lua interpreter is created on first use. */
export class Scripts {
  readonly cache: ScriptCache<Script> = new ScriptCache();
  /** The `performance.now()` time at which the interpreter finished loading, or 0 if it has not been loaded. */
  loadedAtMs = 0;
  readonly #timeLimitOptions: TimeLimitOptions;
  #machine: LuaMachine<RespReply> | undefined;
  /** The most recently decoded libraries, cached with their encoded form. */
  #cachedLibraries: { readonly bytes: Uint8Array; readonly libraries: FunctionLibraries } | undefined;

  constructor(timeLimitOptions: TimeLimitOptions) {
    this.#timeLimitOptions = timeLimitOptions;
  }

  /** The memory used by script sources, and by the interpreter with its compiled scripts. */
  get bytes(): { readonly texts: number; readonly interpreter: number } {
    return { texts: this.cache.bytes, interpreter: this.#machine?.bytes ?? 0 };
  }

  /** Looks up a script by digest, ignoring case. */
  get(digest: string): Script | undefined {
    return this.cache.get(digest) ?? this.cache.get(digest.toLowerCase());
  }

  /** Returns the cached script with this text, or a new, uncached script. Throws a `RespError` for unknown flags. */
  findOrParse(rawText: Uint8Array): Script {
    const match = this.cache.find(rawText);
    if (match) return match;
    const text = new Uint8Array(rawText);
    const sha = sha1(text);
    return { sha, name: sha, text, ...parseShebang(text) };
  }

  /** Decodes the stored function libraries. `bytes` is undefined if there are none. */
  libraries(bytes: Uint8Array | undefined): FunctionLibraries {
    if (!bytes) return FunctionLibraries.decode(undefined);
    if (!this.#cachedLibraries || Buffer.compare(this.#cachedLibraries.bytes, bytes) !== 0)
      this.#cachedLibraries = { bytes, libraries: FunctionLibraries.decode(bytes) };
    return this.#cachedLibraries.libraries;
  }

  /** Compiles a script. Throws a `RespError` that describes the syntax error. */
  check(script: Script): void {
    try {
      this.#loadMachine().check(script.source, startTimeLimit(this.#timeLimitOptions, alwaysZero));
    } catch (error) {
      throw translateError(error);
    }
  }

  /**
   * Runs a script or function. Script errors are returned as replies. Throws a `DcacheError` if the script is
   * interrupted, in which case none of its writes are applied. The last two arguments are passed to `startTimeLimit`.
   */
  run(
    script: LuaSource,
    keys: readonly Uint8Array[],
    args: readonly Uint8Array[],
    host: LuaHost,
    usedKeyCount: () => number = alwaysZero,
    largestCollectionSize: () => number = alwaysZero,
  ): RespReply {
    try {
      return this.#loadMachine().run(
        script,
        { keys, args },
        host,
        startTimeLimit(this.#timeLimitOptions, usedKeyCount, largestCollectionSize),
      );
    } catch (error) {
      throw translateError(error);
    }
  }

  #loadMachine(): LuaMachine<RespReply> {
    this.#machine ??= new LuaMachine({
      version: redisVersion,
      versionNumber: redisVersionNumber,
      typed: typedReplies,
      // A guest is a script that no client with write access has stored. It must not displace writers' compiled
      // scripts. A library is never a guest, because only writers can load one.
      isGuest: ({ sha, isLibrary }) => {
        const script = this.cache.get(sha);
        return !isLibrary && !(script && this.cache.ownersOf(script).includes(writersOwner));
      },
    });
    this.loadedAtMs ||= performance.now();
    return this.#machine;
  }
}

/** Converts a Lua error. Running out of memory becomes a `DcacheError`, so that the script's writes are discarded. */
function translateError(error: unknown): unknown {
  if (!(error instanceof LuaError)) return error;
  if (error.code === 'invalid') return new RespError(error.message);
  return new DcacheError('too-large', `${error.message}; nothing was done`);
}

export function sha1(text: Uint8Array): string {
  return createHash('sha1').update(text).digest('hex');
}

/** Parses a first line such as `#!lua flags=no-writes`. Throws Redis-compatible errors if it is invalid. */
export function parseShebang(text: Uint8Array): Pick<Script, 'source' | 'flags'> {
  // A shebang line starts with `#!`, and ends at the first line feed.
  if (text[0] !== 0x23 || text[1] !== 0x21) return { source: text, flags: undefined };
  const lineEnd = text.indexOf(0x0a);
  if (lineEnd === -1) throw new RespError('ERR Invalid script shebang');
  const [engine, ...options] = Buffer.from(text.subarray(0, lineEnd)).toString().trim().split(/\s+/);
  if (engine !== '#!lua') throw new RespError(`ERR Unexpected engine in script shebang: ${engine}`);
  const flags: FunctionFlag[] = [];
  for (const option of options) {
    if (!option.startsWith('flags=')) throw new RespError(`ERR Unknown lua shebang option: ${option}`);
    if (option === 'flags=') continue;
    for (const flag of option.slice('flags='.length).split(',')) {
      const match = functionFlags.find((candidate) => candidate === flag);
      if (!match) throw new RespError(`ERR Unexpected flag in script shebang: ${flag}`);
      flags.push(match);
    }
  }
  // Keep the line break so that errors report the right line numbers.
  return { source: text.subarray(lineEnd), flags };
}
