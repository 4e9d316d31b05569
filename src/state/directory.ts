import { ByteReader, BytesError, type ByteWriter } from '#base';

/** A node's name and address, carried by the membership change that adds the node. */
export interface Identity {
  readonly name: string;
  /** `host:port` of the RPC port. */
  readonly rpcAddr: string;
}

const identityFormat = 1;

/** Encodes an identity as a membership change's context: `format:u8 | name:text | rpcAddr:text`. */
export function writeIdentity(writer: ByteWriter, identity: Identity): void {
  writer.u8(identityFormat).text(identity.name).text(identity.rpcAddr);
}

/** Reads the result of `writeIdentity`. Throws a `BytesError` if it is malformed. */
export function readIdentity(reader: ByteReader): Identity {
  const format = reader.u8();
  if (format !== identityFormat)
    throw new BytesError(`member identity has format ${format}, but this version reads only format ${identityFormat}`);
  return { name: reader.text(), rpcAddr: reader.text() };
}

/**
 * Maps each Raft ID to the node's name and address. This replicated state is saved in snapshots, because compaction
 * deletes the log entries that it came from.
 */
export class Directory {
  readonly #identities = new Map<number, Identity>();

  get(id: number): Identity | undefined {
    return this.#identities.get(id);
  }

  entries(): IterableIterator<[number, Identity]> {
    return this.#identities.entries();
  }

  /** Records the identity carried in a membership change's context. Ignores an empty context. */
  learn(id: number, context: Uint8Array): void {
    if (context.length > 0) this.#identities.set(id, readIdentity(new ByteReader(context)));
  }

  /** Removes the identities of nodes that are not in `members`. */
  retain(members: ReadonlySet<number>): void {
    for (const id of this.#identities.keys()) if (!members.has(id)) this.#identities.delete(id);
  }

  /** Encodes the directory for a snapshot. It is sorted by ID, so that all nodes produce the same bytes. */
  write(writer: ByteWriter): void {
    writer.varint(this.#identities.size);
    for (const [id, identity] of [...this.#identities].sort((a, b) => a[0] - b[0])) {
      writer.u64(id);
      writeIdentity(writer, identity);
    }
  }

  /** Reads the result of `write`. */
  static read(reader: ByteReader): Directory {
    const directory = new Directory();
    for (const [id, identity] of reader.many(() => [reader.u64(), readIdentity(reader)] as const))
      directory.#identities.set(id, identity);
    return directory;
  }
}
