import { assert, copyBytes, LargeValue } from '#base';
import type { Keyspace } from './keyspace.ts';

/** A large value in the store. Its record may move, so each read looks up its current position. */
export class StoredLargeValue extends LargeValue {
  readonly #keyspace: Keyspace;
  readonly #id: number;
  readonly #revision: number;

  constructor(keyspace: Keyspace, id: number, length: number) {
    super(length);
    this.#keyspace = keyspace;
    this.#id = id;
    this.#revision = keyspace.entries.revision(id);
  }

  copyTo(target: Uint8Array, from: number): void {
    const keyspace = this.#keyspace;
    assert(keyspace.entries.revision(this.#id) === this.#revision, 'a value was read after its entry had changed');
    const bytes = keyspace.read(this.#id);
    const at = keyspace.record.valueAt + from;
    copyBytes(bytes, at, target, 0, target.length);
  }
}
