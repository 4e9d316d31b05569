import type { LocalNode } from '../cluster/local-node.ts';
import type { BaseContext } from '../config/settings/base-context.ts';
import type { Replica } from '../replica/replica.ts';
import type { BackupHooks } from './hooks.ts';
import type { HostFacts } from './lease/writer-hosts.ts';
import type { WriterLease } from './lease/writer-lease.ts';
import type { Tasks } from './tasks.ts';
import type { Timing } from './timing.ts';
import type { BufferingMachine } from './upload/buffering-machine.ts';
import type { Chain } from './upload/chain.ts';
import type { ChangeSignal } from './upload/changes.ts';
import type { KeyChange } from './upload/key-change.ts';
import type { Uploader, UploadingNode } from './upload/uploader.ts';

/** The state shared by the components of a `NodeBackup`. Each component picks the fields that it needs. */
export interface BackupContext extends BaseContext {
  readonly timing: Timing;
  readonly hooks: BackupHooks;
  readonly replica: Replica;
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
