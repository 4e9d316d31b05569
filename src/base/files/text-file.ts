/**
 * Reads hand-written files: settings, secrets and certificates. This module needs Node.js, so the index does not export
 * it.
 */

import { closeSync, openSync, readSync } from 'node:fs';
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import { ArgumentError } from '../settings/argument-error.ts';
import { tokenMistake } from '../settings/secret-text.ts';
import { fileRemedy } from '../settings/start-error.ts';

const chunkBytes = 65_536;
/** A file of tokens or certificate authorities can be larger than any configuration file. */
const maxTextBytes = 16 * 1_048_576;

/** Reads a file of at most `maxBytes`. The limit is checked while reading, because devices and pipes report no size. */
function readSmallFile(path: string, maxBytes: number): Buffer {
  const descriptor = openSync(path, 'r');
  try {
    const chunk = Buffer.allocUnsafe(chunkBytes);
    const parts: Buffer[] = [];
    let totalBytes = 0;
    while (totalBytes <= maxBytes) {
      const bytesRead = readSync(descriptor, chunk);
      if (bytesRead === 0) return Buffer.concat(parts);
      parts.push(Buffer.from(chunk.subarray(0, bytesRead)));
      totalBytes += bytesRead;
    }
    throw new Error(`the file exceeds the ${maxBytes}-byte limit for configuration files`);
  } finally {
    closeSync(descriptor);
  }
}

const readRemedies: Readonly<Record<string, string>> = {
  ENOENT: 'correct the path, or create or mount the file',
  EISDIR: 'specify a file, not a directory',
  EACCES: 'grant this user read access to the file and its parent directories',
};

/**
 * Creates the error for an unreadable file, with a suggested fix. `name` is the setting, as in "--conf dcache.yaml".
 */
export function unreadableFileError(name: string, cause: NodeJS.ErrnoException): ArgumentError {
  const remedy = readRemedies[cause.code ?? ''] ?? fileRemedy(cause);
  return new ArgumentError(`${name} cannot be read: ${cause.message}; ${remedy}`, { cause });
}

/**
 * Reads a file in UTF-8, or in UTF-16 with a byte order mark, which PowerShell writes. Invalid bytes become U+FFFD, so
 * comments can be in another encoding. Throws a `TypeError` whose message starts with `name`.
 */
export function readTextFile(path: string, name: string, maxBytes: number = maxTextBytes): string {
  let text: string;
  try {
    text = legacyHookDecode(readSmallFile(path, maxBytes));
  } catch (error) {
    throw unreadableFileError(name, error as Error);
  }
  if (text.includes('\0'))
    throw new ArgumentError(
      `${name} contains NUL bytes, so it is either binary or UTF-16 without a byte order mark; save it as UTF-8`,
    );
  // Some old editors end lines with a single carriage return.
  return text.replace(/\r(?!\n)/g, '\n');
}

export interface WordLine {
  /** The line number, starting at 1. */
  readonly number: number;
  readonly words: readonly string[];
  readonly isComment: boolean;
}

/** Splits a token or secret file into lines of words, skipping blank lines. */
export function wordLines(text: string): WordLine[] {
  return text.split('\n').flatMap((line, index) => {
    const words = line.match(/\S+/g);
    return words ? { number: index + 1, words, isComment: words[0].startsWith('#') } : [];
  });
}

/** Reads an embedded node's secrets from a file. Throws a `TypeError`. Messages never contain a secret. */
export function readSecretFile(path: string, name: string): string[] {
  const secrets = wordLines(readTextFile(path, name)).flatMap(({ number, words }) => {
    // A comment starts at a word that begins with `#` or `;`, or that has no letter or digit, such as `//`.
    const commentIndex = words.findIndex((word) => /^[#;]|^[^a-z\d]+$/i.test(word));
    const lineSecrets = commentIndex < 0 ? words : words.slice(0, commentIndex);
    for (const word of lineSecrets) {
      const mistake = /^[!-~]{16,}$/.test(word)
        ? tokenMistake(word, 'secret')
        : 'is not a valid secret; a secret must be 16 or more visible ASCII characters';
      if (mistake) throw new ArgumentError(`${name} line ${number} ${mistake}`);
    }
    return lineSecrets;
  });
  // The node would otherwise start without a password.
  if (secrets.length === 0)
    throw new ArgumentError(
      `${name} is empty or contains only comments; it must contain a secret. Put a secret that begins with # or ; in DCACHE_SECRET instead`,
    );
  return secrets;
}
