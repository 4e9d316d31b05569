import type { Clock, Logger } from '#base';
import type { ResolvedOptions } from './options.ts';

/** The dependencies that most of a node's components share. */
export interface BaseContext {
  readonly settings: ResolvedOptions;
  readonly clock: Clock;
  readonly logger: Logger;
}
