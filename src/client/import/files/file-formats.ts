import { fromLatin1 } from '#base';
import { aofAdvice } from '#protocol';

/** The number of leading bytes that identify a file's format. */
export const headBytes = 512;

const compressionAdvice = (name: string, command: string): string =>
  `it is compressed with ${name}; unpack it with "${command}", and import the RDB file`;
const archiveAdvice = (name: string, command: string): string =>
  `it is a ${name} archive; unpack it with "${command}", and import the RDB files in it`;

/** Patterns that recognize archive and compression formats from a file's first bytes, in hexadecimal. */
const signatures: readonly (readonly [signature: RegExp, advice: string])[] = [
  [/^504b0[35]0[46]/, archiveAdvice('zip', 'unzip')],
  [/^377abcaf271c/, archiveAdvice('7z', '7z x')],
  // `ustar` at byte 257.
  [/^.{514}7573746172/, archiveAdvice('tar', 'tar xf')],
  // The caller has already removed one layer of gzip, so this signature means a second layer.
  [/^1f8b/, compressionAdvice('gzip twice', 'gunzip')],
  [/^425a68/, compressionAdvice('bzip2', 'bunzip2')],
  [/^fd377a585a00/, compressionAdvice('xz', 'unxz')],
  [/^28b52ffd/, compressionAdvice('zstd', 'unzstd')],
  [/^04224d18/, compressionAdvice('lz4', 'unlz4')],
];

export function isGzip(head: Uint8Array): boolean {
  return head[0] === 0x1f && head[1] === 0x8b;
}

/** Describes a format other than RDB, with advice for the user. Undefined for RDB and for unknown formats. */
export function describeOtherFormat(head: Buffer): string | undefined {
  const text = fromLatin1(head.subarray(0, headBytes));
  if (/^(REDIS|VALKEY)\d{3}/.test(text)) return undefined;
  if (/^(\*\d+\r?\n\$|#TS:)/.test(text)) return `it is an append-only file (AOF); ${aofAdvice}`;
  if (/^file .* seq \d+ type /.test(text)) return `it is the manifest of append-only files (AOF); ${aofAdvice}`;
  const hex = head.toString('hex', 0, headBytes);
  return signatures.find(([signature]) => signature.test(hex))?.[1];
}

/** Returns advice for a user who has passed a directory with these entries. */
export function directoryAdvice(names: readonly string[]): string {
  if (names.some((name) => /\.aof(\.manifest)?$|^appendonlydir$/.test(name)))
    return `it is a directory with append-only files (AOF); ${aofAdvice}`;
  const file = names.find((name) => /\.rdb(\.gz)?$/.test(name));
  return `it is a directory; specify the RDB files in it${file ? `, such as ${file}` : ''}`;
}
