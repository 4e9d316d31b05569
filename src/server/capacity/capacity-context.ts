import type { Clock, Logger } from '#base';
import type { Group } from '../group/group.ts';
import type { LocalNode } from '../members/local-node.ts';
import type { ResolvedOptions } from '../settings/options.ts';

/** The node's components that capacity management uses. */
export interface CapacityContext {
  readonly settings: ResolvedOptions;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly group: Group;
  readonly localNode: LocalNode;
}
