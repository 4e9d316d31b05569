/**
 * Raft consensus: a pure core, a log in memory or on disk, a protocol for connections, and a driver for all of them.
 *
 * Reading order: `core/message.ts`, `core/raw-node.ts`, `log/storage.ts`, `wire/transport.ts`, `node.ts`.
 */

export {
  type ConfChange,
  ConfChangeType,
  type ConfChangeV2,
  decodeConfChange,
  encodeConfChange,
  Transition,
} from './core/conf-change.js';
export { entrySize } from './core/entry-size.js';
export type { InitialState, LogReader } from './core/log-reader.js';
export {
  type ConfState,
  type Entry,
  EntryType,
  type HardState,
  localAppendThread,
  localApplyThread,
  type Message,
  MessageType,
  makeMessage,
  type NodeId,
  noNode,
  Role,
  type Snapshot,
  type SnapshotMetadata,
} from './core/message.js';
export type { RawNodeOptions } from './core/options.js';
export { RawNode } from './core/raw-node.js';
export type { BasicStatus, PeerStatus, ProposeResult, ReadIndexResult, Ready, Status } from './core/ready.js';
export type { LogPosition } from './core/source.js';
export type { Trace, TraceEvent } from './core/trace.js';
export { DiskStorage, type DiskStorageOptions, defaultSegmentBytes, type FsyncPolicy } from './disk/disk-storage.js';
export { readSmallFile, replaceFile } from './disk/durable-file.js';
export { type DiskFile, type FileSystem, nodeFileSystem } from './disk/file-system.js';
export { RaftError, type RaftErrorCode, type RaftErrorDetails } from './errors.js';
export type { HistogramSnapshot } from './histogram.js';
export { type LogStorage, MemoryStorage, type SnapshotFile, type StoredSnapshot } from './log/storage.js';
export { largeEntryBytes } from './loop/busy.js';
export type { HandoverReason } from './members/handover.js';
export type { MembershipChange } from './members/membership.js';
export { FrameKind } from './net/frame.js';
export {
  PeerConnection,
  type PeerConnectionHandler,
  type PeerConnectionOptions,
  type PeerConnectionStats,
} from './net/peer-connection.js';
export { RaftNode } from './node.js';
export type { RaftNodeOptions } from './options.js';
export type { LeaseMoment } from './read/lease.js';
export type { LeaseReader } from './read/read-lease.js';
export type { AppliedEntry, StateMachine, StateMachineSnapshot } from './state-machine.js';
export type {
  LeaderChange,
  MemberProgress,
  MembershipChanged,
  RaftEvents,
  RaftRole,
  RaftStats,
  RaftStatus,
  SnapshotInstalled,
  SnapshotSent,
} from './status.js';
export { decodeMessages, encodeMessages } from './wire/codec.js';
export type { SnapshotAck, SnapshotAckStatus, SnapshotPiece } from './wire/snapshot-frame.js';
export type { Transport, TransportHandler } from './wire/transport.js';
