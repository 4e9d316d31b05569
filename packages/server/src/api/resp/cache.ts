import type { Command, ReadOptions, Reply } from '@dcache/protocol';
import type { EvictionPolicy, Store } from '@dcache/store';
import type { WriteReceiver } from '../../log/write-receiver.js';
import type { JobLink } from '../../peers/job-link.js';
import type { TurnTaker } from '../../peers/turn-taker.js';
import type { ChangeListener } from '../../state/changes.js';
import type { Find, FindView } from '../../state/found.js';

/** The functions of the cache that only RESP needs. */
export interface RespCache {
  /** As `Router.look`. */
  look<Result>(options: ReadOptions, look: (find: Find) => Result): Promise<Result>;
  /** Undefined if the read must wait. Then use `look`. */
  findNow(): Find | undefined;
  /** As `Reader.views`, for the default level. */
  views(): FindView | Promise<FindView> | undefined;
  write(command: Command): Promise<Reply>;
  /** Adds the default TTL of the node to a write. `write` does this, too. */
  withDefaults(command: Command): Command;
  /** Like `write`, without a promise. */
  submit(command: Command, receiver: WriteReceiver): void;
  /** Undefined if there are no other nodes. */
  readonly turns?: Pick<TurnTaker, 'take' | 'taken'>;
  /** Undefined if there are no other nodes. */
  readonly jobs?: JobLink;
  /** Call it during work that blocks the node for long. Undefined if there are no other nodes. */
  readonly announceBusy?: () => void;
  readonly store: Pick<
    Store,
    'countOf' | 'scanFrom' | 'stats' | 'attempt' | 'newDraft' | 'combining' | 'parting' | 'get' | 'freeze' | 'peakBytes'
  >;
  readonly eviction: EvictionPolicy;
  /** Log time. */
  nowMs(): number;
  /** As `ChangeFeed.listen`. */
  listen(listener: ChangeListener): () => void;
}
