import type { DiskStorage } from '@dcache/raft';
import type { LeaseView, LocalLog } from 'dcache/simulation';
import type { SimulatedNode } from '../platform/simulated-node.js';

/** The classes of this version, or of a release from 0.8.0 on. */
export interface NodeVersion {
  readonly SimulatedNode: typeof SimulatedNode;
  readonly DiskStorage: typeof DiskStorage;
  readonly LocalLog: typeof LocalLog;
  readonly featureLevel: number;
  readonly LeaseView: typeof LeaseView;
}
