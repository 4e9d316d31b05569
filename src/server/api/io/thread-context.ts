import type { Authorize } from '#protocol/commands';
import type { ClientResources } from '../client-resources.ts';
import type { NodeContext } from '../context/node-context.ts';
import type { MainLink } from './main-link.ts';
import type { SharedState } from './shared-state.ts';
import type { ThreadCache } from './thread-cache.ts';

/** The components shared by the protocol servers of an I/O thread. */
export interface ThreadContext extends Pick<NodeContext, 'limits' | 'metrics' | 'clock' | 'logger'> {
  readonly minDismissedAgeMs: () => number;
  readonly link: MainLink;
  readonly cache: ThreadCache;
  readonly state: SharedState;
  readonly resources: ClientResources;
  readonly authorize: Authorize | undefined;
}
