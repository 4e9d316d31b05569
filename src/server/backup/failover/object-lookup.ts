import { isTestObject } from '#backup';
import { ByteReader, BytesError, ByteWriter } from '#base';
import { ForwardFrame } from '../../cluster/peers/forwarder.ts';
import type { BackupContext } from '../backup-context.ts';

/*
 * A lookup frame has the layout `kind:u8 | name:text`, where `kind` is an index into this list. Add new kinds only at
 * the end, because the indexes are part of the peer protocol.
 */
const kinds = ['request', 'found', 'missing', 'failed'] as const;
export type LookupResult = Exclude<(typeof kinds)[number], 'request'>;

/** Timeout for a reply, in milliseconds. */
const replyTimeoutMs = 4_000;

/** Asks other members whether they find a test object in their backup location, and replies to their requests. */
export class ObjectLookup {
  readonly #context: Pick<BackupContext, 'replica' | 'chain' | 'clock'>;
  readonly #onLookup: (from: number, result: LookupResult) => void;
  /** This node's unanswered requests, by the member's Raft ID. */
  readonly #pending = new Map<number, { readonly name: string; readonly settle: (result: LookupResult) => void }>();
  /** The members with a lookup in progress. Each member is limited to one object store request at a time. */
  readonly #activeRequesters = new Set<number>();

  /** `onLookup` is called with each result that this node sends. */
  constructor(
    context: Pick<BackupContext, 'replica' | 'chain' | 'clock'>,
    onLookup: (from: number, result: LookupResult) => void,
  ) {
    this.#context = context;
    this.#onLookup = onLookup;
  }

  /** Asks a member to look up an object. Only one request per member may be pending. Never rejects. */
  request(id: number, name: string): Promise<LookupResult> {
    return new Promise((resolve) => {
      const settle = (result: LookupResult): void => {
        cancelTimeout();
        this.#pending.delete(id);
        resolve(result);
      };
      const cancelTimeout = this.#context.clock.after(replyTimeoutMs, () => settle('failed'));
      this.#pending.set(id, { name, settle });
      if (!this.#send(id, 'request', name)) settle('failed');
    });
  }

  cancelAll(): void {
    for (const { settle } of this.#pending.values()) settle('failed');
  }

  /** Handles a peer's lookup request or reply. Throws a `BytesError` if it is malformed. */
  receive(from: number, payload: Uint8Array): void {
    const reader = new ByteReader(payload);
    const kind = kinds[reader.u8()];
    const name = reader.text();
    if (!kind || !isTestObject(name)) throw new BytesError('received an invalid backup lookup from a peer');
    if (kind === 'request') void this.#reply(from, name);
    else if (this.#pending.get(from)?.name === name) this.#pending.get(from)!.settle(kind);
  }

  /**
   * Looks up the object and sends the result. Ignores the request if another from the same member is in progress, in
   * which case the member's request times out.
   */
  async #reply(to: number, name: string): Promise<void> {
    if (this.#activeRequesters.has(to)) return;
    this.#activeRequesters.add(to);
    const result = await this.#context.chain.archive.storage.get(name).then(
      (content): LookupResult => (content ? 'found' : 'missing'),
      (): LookupResult => 'failed',
    );
    this.#activeRequesters.delete(to);
    this.#send(to, result, name);
    this.#onLookup(to, result);
  }

  /** Returns whether the frame was sent. */
  #send(to: number, kind: (typeof kinds)[number], name: string): boolean {
    const frame = new ByteWriter(32).u8(kinds.indexOf(kind)).text(name).copy();
    return this.#context.replica.links.sendFrame(to, ForwardFrame.backupLookup, frame) === 'sent';
  }
}
