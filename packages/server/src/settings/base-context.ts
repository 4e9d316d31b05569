import type { Clock, Logger } from '@dcache/base';
import type { ResolvedOptions } from './options.js';

/** What most components of a node need. */
export interface BaseContext {
  readonly settings: ResolvedOptions;
  readonly clock: Clock;
  readonly logger: Logger;
}
