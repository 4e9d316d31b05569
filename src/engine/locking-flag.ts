import { createHash } from 'node:crypto';
import type { RespReply } from '#protocol/commands';
import type { Arguments } from '#redis';

const lockingFlag = 'allow-key-locking';
/** Maximum number of cached digests. After an eviction, the client gets NOSCRIPT and resends the script. */
const maxScripts = 1_000;

const sha1HexLength = 40;
/** Only this much of a script is searched for its `#!` line. */
const maxShebangBytes = 1_024;

/**
 * Decodes at most `maxBytes` of an argument. To compare the result with a word, request one byte more than the word
 * has, so that a longer argument that starts with the word does not match.
 */
const textOf = (bytes: Uint8Array | undefined, maxBytes?: number): string =>
  bytes ? Buffer.from(bytes.subarray(0, maxBytes)).toString('latin1') : '';
const sha1Of = (bytes: Uint8Array): string => createHash('sha1').update(bytes).digest('hex');

/**
 * Strips Upstash's `allow-key-locking` flag from scripts. It only enables an optimization, and Redis and Valkey reject
 * it. Clients keep using the digest of their original script.
 */
export class LockingFlagRewriter {
  /** Maps the client's digest to the digest of the modified script. */
  readonly #digests = new Map<string, Uint8Array>();

  /** Rewrites a command's script or digest for the engine. */
  rewriteArguments(name: string, args: Arguments): Arguments {
    if (name === 'eval' || name === 'eval_ro') return args.map((arg, at) => (at === 1 ? this.#stripFlag(arg) : arg));
    if (isScriptLoad(name, args)) return args.map((arg, at) => (at === 2 ? this.#stripFlag(arg) : arg));
    if (this.#digests.size === 0 || !(name === 'script' || name.startsWith('evalsha'))) return args;
    const toEngineDigest = (digest: Uint8Array): Uint8Array =>
      this.#digests.get(textOf(digest, sha1HexLength + 1).toLowerCase()) ?? digest;
    // EVALSHA takes one digest, as its first argument. SCRIPT EXISTS takes any number of them.
    return args.map((arg, at) => (at === 1 || name === 'script' ? toEngineDigest(arg) : arg));
  }

  /** Rewrites the engine's reply to use the client's digest. `args` are the client's original arguments. */
  rewriteReply(name: string, args: Arguments, reply: RespReply): RespReply {
    return isScriptLoad(name, args) && reply instanceof Uint8Array ? Buffer.from(sha1Of(args[2]!)) : reply;
  }

  /** Removes the flag from the script's `#!` line, and remembers the new digest. */
  #stripFlag(script: Uint8Array): Uint8Array {
    const shebang = /^#![^\r\n]*/.exec(textOf(script, maxShebangBytes))?.[0];
    if (!shebang?.includes(lockingFlag)) return script;
    const strippedLine = shebang.replace(/ flags=(\S*)/g, (_, flags: string) => {
      const others = flags.split(',').filter((name) => name !== lockingFlag);
      return others.length === 0 ? '' : ` flags=${others.join()}`;
    });
    const strippedScript = Buffer.concat([Buffer.from(strippedLine, 'latin1'), script.subarray(shebang.length)]);
    if (this.#digests.size >= maxScripts) this.#digests.delete(this.#digests.keys().next().value!);
    this.#digests.set(sha1Of(script), Buffer.from(sha1Of(strippedScript)));
    return strippedScript;
  }
}

function isScriptLoad(name: string, args: Arguments): boolean {
  return name === 'script' && args.length === 3 && textOf(args[1], 'load'.length + 1).toLowerCase() === 'load';
}
