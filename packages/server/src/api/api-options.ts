import type { Logger } from '@dcache/base';
import type { CommandHandler, Limits } from '@dcache/protocol/commands';
import type { RequestMetrics } from '../observe/metrics-requests.js';
import type { WatchSource } from '../watch/watch-service.js';
import type { Authorize, HoldToken } from './access.js';
import type { ClientResources } from './client-resources.js';
import type { KeyScan } from './key-pages.js';

/** The options common to all protocol servers. */
export interface ApiOptions {
  readonly handler: CommandHandler;
  readonly pages: KeyScan;
  readonly watches: WatchSource;
  readonly limits: Limits;
  /** Log time, in milliseconds. */
  readonly nowMs: () => number;
  readonly logger: Logger;
  /** Default: every client may do everything. */
  readonly authorize?: Authorize | undefined;
  /** Default: a call, watch or connection continues after its token was revoked. */
  readonly hold?: HoldToken | undefined;
  /** Counts the requests. Default: none. */
  readonly metrics?: RequestMetrics;
  /** Memory and time that all clients of the node share. Default: limits for this API alone. */
  readonly resources?: ClientResources;
}
