import type { DiskStorage } from '#raft';
import type { LeaseView, LocalLog } from '#server/simulation';
import type { ask } from '../platform/ask.ts';
import type { SimulatedNode } from '../platform/simulated-node.ts';

/** The code of this version, or of a release from 0.8.0 on. */
export interface NodeVersion {
  readonly SimulatedNode: typeof SimulatedNode;
  readonly DiskStorage: typeof DiskStorage;
  readonly LocalLog: typeof LocalLog;
  readonly featureLevel: number;
  readonly LeaseView: typeof LeaseView;
  /** Commands use the node's internals, so they must run with the code of the node's version. */
  readonly ask: typeof ask;
}
