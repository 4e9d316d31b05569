import { assert, copyBytes, LargeValue } from '#base';
import type { Engine } from './engine.ts';

/** A large value in the store. Its record may move, so each read looks up its current position. */
export class StoredLargeValue extends LargeValue {
  readonly #engine: Engine;
  readonly #id: number;
  readonly #revision: number;

  constructor(engine: Engine, id: number, length: number) {
    super(length);
    this.#engine = engine;
    this.#id = id;
    this.#revision = engine.entries.revision(id);
  }

  copyTo(target: Uint8Array, from: number): void {
    const engine = this.#engine;
    assert(engine.entries.revision(this.#id) === this.#revision, 'a value was read after its entry had changed');
    const bytes = engine.read(this.#id);
    const at = engine.record.valueAt + from;
    copyBytes(bytes, at, target, 0, target.length);
  }
}
