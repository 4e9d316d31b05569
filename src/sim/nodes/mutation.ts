import type { Replica } from '#server/simulation';

/** Known bugs of a node, to prove that the checks detect them. */
export const driverMutations = [
  /** The disk reports a completed write that it has not done. */
  'sync-does-nothing',
  /** A node without a disk returns with its old id, although it has lost its votes and entries. */
  'reuse-identity',
  /** A leader serves reads from its own state without a quorum. */
  'read-without-barrier',
  /** Any node serves reads from its own state. */
  'read-at-followers',
  /** Leases are used although the clock speeds differ much more than leases allow. */
  'lease-with-wild-clocks',
  /** Sessions are ignored: a write that a node repeats on the next leader takes effect twice. */
  'apply-retries-twice',
  /** `Idempotency-Key`s are ignored, so that a write that a client repeats takes effect twice. */
  'forget-idempotency',
  /** Receipts are ignored: a script whose answer from the leader was lost takes effect twice. */
  'forget-receipts',
  /** The last batch of messages is delivered again when a connection opens. */
  'publish-again',
] as const;
export type DriverMutation = (typeof driverMutations)[number];

export function publishAgain(replica: Replica): void {
  const { listener } = replica.messages;
  const { deliver } = listener;
  const linkUp = replica.linkUp.bind(replica);
  let lastBatch: Uint8Array | undefined;
  listener.deliver = (body, counts) => {
    if (body.length > 0) lastBatch = body;
    deliver(body, counts);
  };
  replica.linkUp = (id, time) => {
    linkUp(id, time);
    if (lastBatch) deliver(lastBatch, undefined);
  };
}
