/** The property that a run violated. */
export type Check =
  | 'election-safety'
  | 'leader-append-only'
  | 'log-matching'
  | 'log-kept'
  | 'leader-completeness'
  | 'state-machine-safety'
  | 'one-vote-a-term'
  | 'durable-before-answer'
  | 'elected-by-a-quorum'
  | 'committed-on-a-quorum'
  | 'order-of-indexes'
  | 'lease'
  | 'linearizability'
  | 'messages'
  | 'order'
  | 'members'
  | 'two-clusters'
  | 'lost-writes'
  | 'repeated-command'
  | 'lost-watch'
  | 'partial-reply'
  | 'disturbed'
  | 'long-wait'
  | 'protocol'
  | 'watch'
  | 'near'
  | 'expiry'
  | 'log-time'
  | 'settings'
  | 'volume'
  | 'status'
  | 'liveness'
  | 'exception';

export class Violation extends Error {
  override readonly name = 'Violation';
  readonly check: Check;
  /** When the violation occurred, if it was found later. */
  readonly atMs: number | undefined;

  constructor(check: Check, message: string, atMs?: number) {
    super(message);
    this.check = check;
    this.atMs = atMs;
  }
}
