import { concatBytes, fromLatin1 } from '#base';
import { crc64 } from './crc64.ts';
import { skipKeyMetadata, skipModule } from './foreign-values.ts';
import { maxStringBytes, PayloadError, PayloadReader } from './payload-reader.ts';
import { expiryOf, openValue, type ValuePart, type ValueSteps } from './value-reader.ts';

/*
 * An RDB file. Types and values are encoded as in DUMP.
 *
 *   file     ("REDIS" | version:4 digits, or "VALKEY" | version:3 digits) | record* | 0xff | crc64:u64, since version 5
 *   record   type:u8 | key:string | value, or one of the following marks and its data
 */

/** Record types from this value up are opcodes. Lower ones are value types. */
const minOpcode = 0xf0;

/** The opcodes of records other than keys. */
export const FileMark = {
  /** A list of field names that several hashes share. */
  template: 0xf2,
  /** Valkey uses this opcode instead for slots that are being migrated to the node. */
  keyMetadata: 0xf3,
  slotSizes: 0xf4,
  library: 0xf5,
  module: 0xf7,
  idleTime: 0xf8,
  frequency: 0xf9,
  /** An auxiliary field, such as the version of the server that wrote the file. */
  about: 0xfa,
  sizes: 0xfb,
  expiry: 0xfc,
  expirySeconds: 0xfd,
  database: 0xfe,
  end: 0xff,
} as const;

export interface KeyHead {
  readonly database: number;
  readonly key: Uint8Array;
  /** The expiry time in Unix milliseconds, or 0 if the key never expires. */
  readonly expiresAtMs: number;
}

/** Receives a file's contents as they are parsed. It may keep the byte arrays that it is given. */
export interface FileVisitor {
  /** Starts a key. `add` is then called for each part of its value, followed by `end`. */
  begin(head: KeyHead): void;
  add(part: ValuePart): void;
  end(): void;
  /** Receives the source code of a function library. */
  library(code: Uint8Array): void;
  /** Reports unsupported content other than keys, such as module state. */
  leaveOut(text: string): void;
}

/** The steps that read a key's value, `handled` for any other record, or `end` for the end marker. */
type RecordResult = ValueSteps | 'handled' | 'end';

const firstVersionWithChecksum = 5;

/** Advice for a user who tries to import append-only files. */
export const aofAdvice =
  'load the append-only files into Redis, then import from that server or from the file that its BGSAVE writes';

/** Matches the replication end marker that `redis-cli --rdb -` leaves after the file. */
const replicationMark = /^[0-9a-f]{0,40}$/;

/** Parses an RDB file from chunks of any size. It buffers only one part of a value at a time, such as a hash field. */
export class RdbFileReader {
  readonly #visitor: FileVisitor;
  readonly #context = { isValkey: false, templates: new Map<number, readonly Uint8Array[]>() };
  readonly #parser = this.#readFile();
  #bytes: Uint8Array = new Uint8Array();
  #reader = new PayloadReader(this.#bytes);
  /** Chunks that are buffered until `#neededBytes` more bytes have arrived. */
  #pendingChunks: Uint8Array[] = [];
  #neededBytes = 0;
  /** The length and checksum of the input that precedes `#bytes`. */
  #offset = 0;
  #checksum = 0n;
  #isComplete = false;
  #database = 0;
  /** The expiry time of the next key, from the record that precedes it. 0 means none. */
  #expiresAtMs = 0;

  constructor(visitor: FileVisitor) {
    this.#visitor = visitor;
  }

  /** The number of bytes parsed so far. */
  get position(): number {
    return this.#offset + this.#reader.position;
  }

  /** Adds the next chunk of the file, and parses as far as possible. Throws a `PayloadError` for invalid data. */
  push(chunk: Uint8Array): void {
    this.#pendingChunks.push(chunk);
    this.#neededBytes -= chunk.length;
    if (this.#neededBytes <= 0) this.#resume();
  }

  /** Parses the remaining input. Throws a `PayloadError` unless the file is complete. */
  finish(): void {
    this.#resume();
    if (!this.#isComplete) throw new PayloadError(this.position === 0 ? 'not an RDB file' : 'unexpected end of file');
  }

  /** Drops the parsed input, appends the pending chunks, and continues parsing. */
  #resume(): void {
    const { position } = this.#reader;
    this.#checksum = crc64(this.#bytes.subarray(0, position), this.#checksum);
    this.#offset += position;
    const input = concatBytes([this.#bytes.subarray(position), ...this.#pendingChunks]);
    this.#bytes = new Uint8Array(input.buffer, input.byteOffset, input.length);
    this.#reader = new PayloadReader(this.#bytes);
    this.#pendingChunks = [];
    this.#parser.next();
  }

  /** Retries `read` until enough input has arrived. `read` must therefore finish reading before it has side effects. */
  *#readWhenAvailable<Result>(read: (reader: PayloadReader) => Result): Generator<undefined, Result> {
    for (;;) {
      const reader = this.#reader;
      const { position } = reader;
      try {
        return read(reader);
      } catch (error) {
        if (reader.missingBytes === 0) throw error;
      }
      const bufferedBytes = this.#bytes.length - position;
      if (bufferedBytes + reader.missingBytes > maxStringBytes) throw new PayloadError('a value is larger than 1 GiB');
      // Wait for at least twice the input, so that the retries take linear time overall.
      this.#neededBytes = Math.max(reader.missingBytes, bufferedBytes);
      // Rewind to where the failed read started.
      this.#reader = new PayloadReader(this.#bytes);
      this.#reader.take(position);
      yield;
    }
  }

  /** Parses the whole file. Yields whenever it needs more input. */
  *#readFile(): Generator<undefined, void> {
    const version = yield* this.#readWhenAvailable((reader) => this.#readHeader(reader));
    const readRecord = (reader: PayloadReader): RecordResult => this.#readRecord(reader);
    for (;;) {
      const record = yield* this.#readWhenAvailable(readRecord);
      if (record === 'end') break;
      if (record === 'handled') continue;
      const { count, read } = record;
      for (let at = 0; at < count; at++)
        this.#visitor.add(yield* this.#readWhenAvailable((reader) => read(reader, at)));
      this.#visitor.end();
    }
    const checksum = crc64(this.#reader.since(0), this.#checksum);
    const storedChecksum =
      version < firstVersionWithChecksum
        ? 0n
        : yield* this.#readWhenAvailable((reader) => BigInt.asUintN(64, reader.integer(8)));
    // The stored checksum is 0 with `rdbchecksum no`.
    if (storedChecksum !== 0n && storedChecksum !== checksum) throw new PayloadError('checksum mismatch');
    this.#isComplete = true;
    // Only the 40-character marker may follow. Test one more byte to detect anything after it.
    while (replicationMark.test(fromLatin1(this.#bytes.subarray(this.#reader.position).subarray(0, 41)))) yield;
    throw new PayloadError(`unexpected data after the RDB end marker, as in an append-only file (AOF); ${aofAdvice}`);
  }

  /** Reads the file's signature and returns its format version. */
  #readHeader(reader: PayloadReader): number {
    const [, redis, valkey] = /^(?:REDIS(\d{4})|VALKEY(\d{3}))$/.exec(fromLatin1(reader.take(9))) ?? [];
    if (redis === undefined && valkey === undefined) throw new PayloadError('not an RDB file');
    this.#context.isValkey = valkey !== undefined;
    return Number(redis ?? valkey);
  }

  /** Reads a record. For a key, it calls `begin` on the visitor and leaves the value to the caller. */
  #readRecord(reader: PayloadReader): RecordResult {
    const type = reader.u8();
    if (type === FileMark.end) return 'end';
    if (type >= minOpcode) {
      this.#readMark(reader, type);
      return 'handled';
    }
    const key = reader.string();
    const steps = openValue(reader, type, this.#context);
    this.#visitor.begin({ database: this.#database, key, expiresAtMs: this.#expiresAtMs });
    this.#expiresAtMs = 0;
    return steps;
  }

  #onAuxiliaryField(name: string, value: string): void {
    if (name === 'aof-base' && value !== '0')
      this.#visitor.leaveOut(
        `the file is only the base of an appendonlydir, so all later writes are missing; ${aofAdvice}`,
      );
  }

  /** Reads a record that is not a key, such as an expiry time, a database selector or a function library. */
  #readMark(reader: PayloadReader, mark: number): void {
    const { isValkey, templates } = this.#context;
    switch (mark) {
      case FileMark.expiry:
        this.#expiresAtMs = expiryOf(reader.integer(8));
        return;
      case FileMark.expirySeconds:
        this.#expiresAtMs = expiryOf(1_000 * reader.unsigned(4));
        return;
      case FileMark.database:
        this.#database = reader.length();
        return;
      case FileMark.library:
        this.#visitor.library(reader.string());
        return;
      case FileMark.about:
        this.#onAuxiliaryField(fromLatin1(reader.string()), fromLatin1(reader.string()));
        return;
      // Eviction statistics and size hints are skipped.
      case FileMark.frequency:
        reader.u8();
        return;
      case FileMark.idleTime:
        return skipLengths(reader, 1);
      case FileMark.sizes:
        return skipLengths(reader, 2);
      case FileMark.slotSizes:
        return skipLengths(reader, 3);
      case FileMark.module:
        this.#visitor.leaveOut(`auxiliary data of module type ${skipModule(reader)}, such as indexes, is not imported`);
        return;
      case FileMark.template: {
        if (isValkey) break;
        const id = reader.length();
        const fieldNames = reader.many(() => reader.string().slice());
        templates.set(id, fieldNames);
        return;
      }
      case FileMark.keyMetadata:
        if (isValkey)
          throw new PayloadError('the file was saved during a slot migration; save it again after the migration');
        skipKeyMetadata(reader);
        this.#visitor.leaveOut('key metadata from modules is not imported');
        return;
    }
    throw new PayloadError(`record type ${mark} is not supported`);
  }
}

function skipLengths(reader: PayloadReader, count: number): void {
  for (let i = 0; i < count; i++) reader.wideLength();
}
