import type { Clock, Logger } from '@dcache/base';
import type { ResolvedOptions } from './options.js';

/** The dependencies that most of a node's components share. */
export interface BaseContext {
  readonly settings: ResolvedOptions;
  readonly clock: Clock;
  readonly logger: Logger;
}
