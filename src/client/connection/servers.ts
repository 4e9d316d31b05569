import type { CallOptions } from './call-limit.ts';
import type { Caller } from './caller.ts';
import type { Link } from './link.ts';

/** The methods of one server's link that watches and near caches use. */
export type ServerLink = Pick<Link, 'address' | 'download' | 'duplexStream'> &
  Partial<Pick<Link, 'moving' | 'expectMessage'>>;

/** The cluster access that watches and near caches use. `Caller` and the simulator implement it. */
export interface Servers extends Pick<Caller, 'isClosed' | 'call' | 'limit' | 'pause'> {
  reach(options: CallOptions): Promise<ServerLink>;
  reachLeader(options: CallOptions): Promise<ServerLink>;
}
