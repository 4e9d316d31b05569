import type { CallOptions } from './call-limit.js';
import type { Caller } from './caller.js';
import type { Link } from './link.js';

/** The functions of one server that a watch and a near cache need. */
export type ServerLink = Pick<Link, 'address' | 'download' | 'duplexStream'>;

/** The functions of all servers that they need. Implemented by `Caller`, and by a simulation. */
export interface Servers extends Pick<Caller, 'isClosed' | 'call' | 'limit' | 'pause'> {
  reach(options: CallOptions): Promise<ServerLink>;
  reachLeader(options: CallOptions): Promise<ServerLink>;
}
