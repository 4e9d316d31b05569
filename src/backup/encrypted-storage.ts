import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';
import { ByteReader, utf8 } from '#base';
import { BackupError, NewerFormatError, UnknownKeyError } from './errors.ts';
import { type BackupKey, type BackupKeys, keyIdBytes } from './keys.ts';
import { Format, forEachSlice, formatOf, frameStart, verifyFrame, withChecksum } from './record.ts';
import type { Content, ObjectStorage } from './storage.ts';

/*
 * An encrypted object, in the frame of `record.ts`:
 *
 *    0  8 bytes   "DCBACKUP"
 *    8  u32       format: 2
 *   12  u32       flags: 0. Bit 0 is reserved for compression
 *   16  8 bytes   id of the key
 *   24  32 bytes  salt
 *   56            the plain object in AES-256-GCM. The bytes above and the name of the object are authenticated
 *       16 bytes  tag
 *       32 bytes  SHA-256 of all bytes before, which distinguishes damage from a missing key
 */
const flagsOffset = 12;
const flagsBytes = 4;
const noFlags = 0;
const objectKeyBytes = 32;
const saltBytes = 32;
const headerBytes = 56;
const tagBytes = 16;
const algorithm = 'aes-256-gcm';
/** Each object has its own key, so the nonce can be constant. */
const nonce = new Uint8Array(12);

/** Whether to encrypt an object. Signals and probes hold no data, and must be readable by instances with other keys. */
const hasData = (name: string): boolean => /^(log|parts|snapshots)\//.test(name);

/**
 * Wraps an object store to encrypt with `encryptionKey`. `get` rejects with an `UnknownKeyError` if an object is intact
 * but its key is missing.
 */
export function withEncryption(
  storage: ObjectStorage,
  keys: BackupKeys,
  encryptionKey: BackupKey | undefined,
): ObjectStorage {
  const { url } = storage;
  const write = <Result>(
    name: string,
    content: Content,
    send: (stored: Content) => Promise<Result>,
  ): Promise<Result> =>
    encryptionKey && hasData(name) ? encrypt(name, content, encryptionKey).then(send) : send(content);
  return {
    url,
    async get(name) {
      const bytes = await storage.get(name);
      return bytes && hasData(name) ? plainContent(name, bytes, keys, `${url}/${name}`) : bytes;
    },
    put: (name, content) => write(name, content, (storedContent) => storage.put(name, storedContent)),
    create: (name, content) => write(name, content, (storedContent) => storage.create(name, storedContent)),
    delete: (name) => storage.delete(name),
    list: (directory, after) => storage.list(directory, after),
  };
}

async function encrypt(name: string, { chunks }: Content, key: BackupKey): Promise<Content> {
  const salt = randomBytes(saltBytes);
  const header = frameStart(Format.encrypted).u32(noFlags).raw(Buffer.from(key.id, 'hex')).raw(salt).copy();
  const cipher = createCipheriv(algorithm, deriveObjectKey(key, salt), nonce).setAAD(
    Buffer.concat([header, utf8(name)]),
  );
  const output: Uint8Array[] = [header];
  await forEachSlice(chunks, (slice) => output.push(cipher.update(slice)));
  cipher.final();
  return withChecksum([...output, cipher.getAuthTag()]);
}

/** Returns an object's plaintext. Unencrypted objects are accepted only if the keys include `none`. */
async function plainContent(name: string, bytes: Uint8Array, keys: BackupKeys, location: string): Promise<Uint8Array> {
  const format = formatOf(bytes);
  if (format !== Format.encrypted && keys.acceptsUnencrypted) return bytes;
  const frame = await verifyFrame(bytes);
  // An unencrypted snapshot part has no frame, and can start with any bytes. Its reader verifies a separate checksum.
  if (!frame && keys.acceptsUnencrypted) return bytes;
  if (!frame) throw new BackupError('damaged', `${location} is truncated or corrupt: checksum mismatch`);
  if (format === Format.plain) throw new UnknownKeyError(`${location} ${keys.adviceFor(undefined)}`);
  // `decodeObject` rejects any other format.
  return format === Format.encrypted ? decrypt(name, frame.content, keys, location) : bytes;
}

async function decrypt(name: string, content: Uint8Array, keys: BackupKeys, location: string): Promise<Uint8Array> {
  const authenticationError = (): Error =>
    new BackupError('damaged', `${location} was modified or renamed: authentication failed`);
  const reader = new ByteReader(content, flagsOffset);
  if (reader.remaining >= flagsBytes && reader.u32() !== noFlags)
    throw new NewerFormatError(
      `${location} was written by a newer version (format 2 with unknown flags); upgrade to that version`,
    );
  if (content.length < headerBytes + tagBytes) throw authenticationError();
  const id = Buffer.from(reader.raw(keyIdBytes)).toString('hex');
  const key = keys.find(id);
  if (!key) throw new UnknownKeyError(`${location} ${keys.adviceFor(id)}`);
  const decipher = createDecipheriv(algorithm, deriveObjectKey(key, reader.raw(saltBytes)), nonce)
    .setAAD(Buffer.concat([content.subarray(0, headerBytes), utf8(name)]))
    .setAuthTag(content.subarray(-tagBytes));
  const plaintext = Buffer.allocUnsafe(content.length - headerBytes - tagBytes);
  let offset = 0;
  await forEachSlice([content.subarray(headerBytes, -tagBytes)], (slice) => {
    offset += decipher.update(slice).copy(plaintext, offset);
  });
  try {
    decipher.final();
  } catch {
    throw authenticationError();
  }
  return plaintext;
}

function deriveObjectKey({ bytes }: BackupKey, salt: Uint8Array): Uint8Array {
  return new Uint8Array(hkdfSync('sha256', bytes, salt, 'dcache backup object', objectKeyBytes));
}
