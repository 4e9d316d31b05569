import type { Clock, Logger } from '@dcache/base';
import type { Group } from '../group/group.js';
import type { LocalNode } from '../members/local-node.js';
import type { ResolvedOptions } from '../settings/options.js';

/** What the files of this directory use of their node. */
export interface CapacityContext {
  readonly settings: ResolvedOptions;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly group: Group;
  readonly localNode: LocalNode;
}
