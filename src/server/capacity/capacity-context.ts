import type { Clock, Logger } from '#base';
import type { LocalNode } from '../cluster/local-node.ts';
import type { ResolvedOptions } from '../config/settings/options.ts';
import type { Replica } from '../replica/replica.ts';

/** The node's components that capacity management uses. */
export interface CapacityContext {
  readonly settings: ResolvedOptions;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly replica: Replica;
  readonly localNode: LocalNode;
}
