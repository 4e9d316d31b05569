import type { Command, ReadOptions, Reply } from '@dcache/protocol';
import type { EvictionPolicy, ScanEntry, Store } from '@dcache/store';
import type { Find, FindView } from '../../group/router.js';
import type { WriteReceiver } from '../../log/write-receiver.js';
import type { JobLink } from '../../peers/job-link.js';
import type { TurnTaker } from '../../peers/turn-taker.js';
import type { ChangeListener } from '../../state/changes.js';

/** A page of keys. `next` is the position of the next page, or 0 after the last one. */
export interface ScannedPage {
  readonly entries: readonly Pick<ScanEntry, 'key' | 'flags'>[];
  readonly next: number;
}

/** The functions of the cache that only RESP needs. */
export interface RespCache {
  /** As `Router.look`. */
  look<Result>(options: ReadOptions, look: (find: Find) => Result): Promise<Result>;
  /** Undefined if the read must wait. Then use `look`. */
  findNow(): Find | undefined;
  /** As `Reader.views`, for the default level. */
  views(): FindView | Promise<FindView> | undefined;
  write(command: Command): Promise<Reply>;
  /** Like `write`, without a promise. */
  submit(command: Command, receiver: WriteReceiver): void;
  /** Undefined if there are no other nodes. */
  readonly turns?: Pick<TurnTaker, 'take' | 'taken'>;
  /** Undefined if there are no other nodes. */
  readonly jobs?: JobLink;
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
