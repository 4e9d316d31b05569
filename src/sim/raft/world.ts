import type { Message, NodeId } from '#raft';
import type { Scheduler } from '../scheduler.ts';
import type { Checkers } from './checkers.ts';
import type { Mutation } from './mutation.ts';

/** The common settings of all nodes in a run. Most are options of the core. */
export interface NodeSettings {
  /** Whether storage writes are asynchronous. */
  readonly isAsync: boolean;
  readonly readOnly: 'safe' | 'lease';
  readonly preVote: boolean;
  readonly checkQuorum: boolean;
  readonly electionTicks: number;
  readonly maxSizePerMessage: number;
  readonly maxCommittedSizePerReady: number;
  readonly maxInflightMessages: number;
  readonly maxApplyAheadSize: number;
  /** Whether the disk keeps its data after a restart. */
  readonly isDurable: boolean;
  readonly mutation: Mutation | undefined;
}

/** The functions of the run that a node needs. */
export interface NodeWorld {
  readonly scheduler: Scheduler;
  readonly checkers: Checkers;
  /** Adds a line to the trace. */
  note(text: string): void;
  send(sender: NodeId, message: Message): void;
  /** Called when a node becomes leader. */
  elected(): void;
  /** Called when a process has ended. */
  crashed(): void;
  /** The time until the next write is durable. */
  syncDelayMs(): number;
}
