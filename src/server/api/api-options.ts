import type { Logger } from '#base';
import type { Authorize, CommandHandler, HoldToken, Limits } from '#protocol/commands';
import type { RequestMetrics } from '../observe/metrics-requests.ts';
import type { WatchSource } from '../replica/watch/watch-service.ts';
import type { ClientResources } from './client-resources.ts';
import type { KeyScan } from './key-pages.ts';

/** The options common to all protocol servers. */
export interface ApiOptions {
  readonly handler: CommandHandler;
  readonly pages: KeyScan;
  readonly watches: WatchSource;
  readonly limits: Limits;
  /** Returns the log time, the clock by which the cluster expires entries, in milliseconds. */
  readonly nowMs: () => number;
  readonly logger: Logger;
  /** Checks a request's token. By default, every client has full access. */
  readonly authorize?: Authorize | undefined;
  /** Closes a call, watch or connection when its token is revoked. By default, it stays open. */
  readonly hold?: HoldToken | undefined;
  /** See `ServingMonitor.minDismissedAgeMs`. By default, no connection is closed after a failed request. */
  readonly minDismissedAgeMs?: () => number;
  /** Records request metrics. By default, none are recorded. */
  readonly metrics?: RequestMetrics;
  /** The memory and time budgets shared by all of the node's clients. By default, this API has its own. */
  readonly resources?: ClientResources;
}
