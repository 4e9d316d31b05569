import { LargeValue, valueLength, type WithValue } from '#base';

/** Limits the chain of patches that a script can build on one value. Beyond this, copying is cheaper. */
const maxPatches = 256;

/** A large value with `bytes` written at offset `at`, zero-padded if needed. The store applies only the patch. */
export class PatchedValue extends LargeValue {
  readonly at: number;
  readonly bytes: Uint8Array;
  /** The value before this patch. It may itself be a `PatchedValue`. */
  readonly #old: LargeValue | Uint8Array;
  /** The length of the chain of patches, including this one. */
  readonly #patchCount: number;

  constructor(entry: WithValue, at: number, bytes: Uint8Array) {
    super(Math.max(valueLength(entry), at + bytes.length));
    this.at = at;
    this.bytes = bytes;
    const { large } = entry;
    const priorPatchCount = large instanceof PatchedValue ? large.#patchCount : 0;
    // Reading `entry.value` copies the value, which starts a new chain.
    this.#old = large && priorPatchCount < maxPatches ? large : entry.value;
    this.#patchCount = (priorPatchCount % maxPatches) + 1;
  }

  copyTo(target: Uint8Array, from: number): void {
    const old = this.#old;
    const oldBytes = Math.max(0, Math.min(target.length, old.length - from));
    if (old instanceof Uint8Array) target.set(old.subarray(from, from + oldBytes));
    else if (oldBytes > 0) old.copyTo(oldBytes === target.length ? target : target.subarray(0, oldBytes), from);
    if (oldBytes < target.length) target.fill(0, oldBytes);
    const start = Math.max(from, this.at);
    const end = Math.min(from + target.length, this.at + this.bytes.length);
    if (start < end) target.set(this.bytes.subarray(start - this.at, end - this.at), start - from);
  }
}
