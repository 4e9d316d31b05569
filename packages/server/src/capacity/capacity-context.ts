import type { Clock, Logger } from '@dcache/base';
import type { Group } from '../group/group.js';
import type { LocalNode } from '../members/local-node.js';
import type { ResolvedOptions } from '../settings/options.js';

/** The node's components that capacity management uses. */
export interface CapacityContext {
  readonly settings: ResolvedOptions;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly group: Group;
  readonly localNode: LocalNode;
}
