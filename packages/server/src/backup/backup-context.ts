import type { Group } from '../group/group.js';
import type { LocalNode } from '../members/local-node.js';
import type { BaseContext } from '../settings/base-context.js';
import type { BackupHooks } from './hooks.js';
import type { HostFacts } from './lease/writer-hosts.js';
import type { WriterLease } from './lease/writer-lease.js';
import type { Tasks } from './tasks.js';
import type { Timing } from './timing.js';
import type { BufferingMachine } from './upload/buffering-machine.js';
import type { Chain } from './upload/chain.js';
import type { ChangeSignal } from './upload/changes.js';
import type { KeyChange } from './upload/key-change.js';
import type { Uploader, UploadingNode } from './upload/uploader.js';

/** The state shared by the components of a `NodeBackup`. Each component picks the fields that it needs. */
export interface BackupContext extends BaseContext {
  readonly timing: Timing;
  readonly hooks: BackupHooks;
  readonly group: Group;
  readonly localNode: LocalNode;
  readonly machine: BufferingMachine;
  /** The operations that the uploader needs from this node. */
  readonly node: UploadingNode;
  /** This node's view of the records in the backup. */
  readonly chain: Chain;
  readonly uploader: Uploader;
  readonly lease: WriterLease;
  /** The observed state of the members' network and disks. */
  readonly hosts: HostFacts;
  readonly keyChange: KeyChange;
  /** Tracks the backup's background tasks and their errors. */
  readonly tasks: Tasks;
  /** Lets a component wait until another component changes its state. */
  readonly changes: ChangeSignal;
}
