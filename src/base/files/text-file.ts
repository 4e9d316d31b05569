/**
 * Reads hand-written files: settings, secrets and certificates. This module needs Node.js, so the index does not export
 * it.
 */

import { isUtf8 } from 'node:buffer';
import { closeSync, openSync, readSync } from 'node:fs';
import { secretText, tokenMistake } from '../index.ts';
import { ArgumentError } from '../settings/argument-error.ts';
import { fileRemedy } from '../settings/start-error.ts';

const chunkBytes = 65_536;
/** A file of tokens or certificate authorities can be larger than any configuration file. */
const maxTextBytes = 16 * 1_048_576;

/** Reads a file of at most `maxBytes`. The limit is checked while reading, because devices and pipes report no size. */
export function readSmallFile(path: string, maxBytes = 1_048_576): Buffer {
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

/** Decodes UTF-8, and UTF-16 with a byte order mark. Returns undefined for other encodings. */
export function decodeText(bytes: Buffer): string | undefined {
  const isUtf16 = bytes.length % 2 === 0 && ['fffe', 'feff'].includes(bytes.toString('hex', 0, 2));
  // `secretText` cannot fail for these encodings, so it needs no name for its error message.
  return isUtf16 || (isUtf8(bytes) && !bytes.includes(0)) ? withLineFeeds(secretText(bytes, '')) : undefined;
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
 * Reads a text file, tolerating comments in an 8-bit encoding. Throws a `TypeError` whose message starts with `name`.
 */
export function readTextFile(path: string, name: string): string {
  let bytes: Buffer;
  try {
    bytes = readSmallFile(path, maxTextBytes);
  } catch (error) {
    throw unreadableFileError(name, error as Error);
  }
  return withLineFeeds(secretText(bytes, name));
}

/** Some old editors end lines with a single carriage return. */
const withLineFeeds = (text: string): string => text.replace(/\r(?!\n)/g, '\n');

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

/**
 * Reads an embedded node's secrets from a file. Earlier versions treated every word as a secret, so a file's only word
 * is used even if it looks like a comment. Throws a `TypeError`. Messages never contain a secret.
 */
export function readSecretFile(path: string, name: string, warn: (text: string) => void): string[] {
  const lines = wordLines(readTextFile(path, name));
  // If every word is a valid secret, earlier versions accepted the file and used its comments as secrets too. The user
  // must then be warned that a comment no longer counts.
  const areAllWordsValidSecrets = lines.every(({ words }) => words.every(isSecret));
  const isOnlyWord = areAllWordsValidSecrets && lines.length === 1 && lines[0]!.words.length === 1;
  const secrets = lines.flatMap(({ number, words }) => {
    const location = `${name} line ${number}`;
    // A comment starts at a word that begins with `#` or `;`, or that has no letter or digit, such as `//`.
    const commentIndex = words.findIndex((word) => /^[#;]|^[^a-z\d]+$/i.test(word));
    if (commentIndex >= 0 && isOnlyWord)
      warn(`${location} looks like a comment, but is used as the secret because the file contains nothing else`);
    else if (commentIndex >= 0 && areAllWordsValidSecrets)
      warn(
        `${location} contains a comment, which is no longer accepted as a password; remove it, or move it to DCACHE_SECRET if it is a real secret`,
      );
    const lineSecrets = commentIndex < 0 || isOnlyWord ? words : words.slice(0, commentIndex);
    for (const word of lineSecrets) {
      if (!isSecret(word))
        throw new ArgumentError(
          `${location} is not a valid secret; a secret must be 16 or more visible ASCII characters`,
        );
      const mistake = tokenMistake(word);
      if (mistake) warn(`${location} is used verbatim, but ${mistake}`);
    }
    return lineSecrets;
  });
  // The node would otherwise start without a password.
  if (secrets.length === 0)
    throw new ArgumentError(`${name} is empty or contains only comments; it must contain a secret`);
  return secrets;
}

/** Whether a word consists of at least 16 visible ASCII characters. */
const isSecret = (word: string): boolean => /^[!-~]{16,}$/.test(word);
