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
} from './core/conf-change.ts';
export { entrySize } from './core/entry-size.ts';
export type { InitialState, LogReader } from './core/log-reader.ts';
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
} from './core/message.ts';
export type { RawNodeOptions } from './core/options.ts';
export { RawNode } from './core/raw-node.ts';
export type { BasicStatus, PeerStatus, ProposeResult, ReadIndexResult, Ready, Status } from './core/ready.ts';
export type { LogPosition } from './core/source.ts';
export type { Trace, TraceEvent } from './core/trace.ts';
export { DiskStorage, type DiskStorageOptions, defaultSegmentBytes, type FsyncPolicy } from './disk/disk-storage.ts';
export { readSmallFile, replaceFile } from './disk/durable-file.ts';
export { type DiskFile, type FileSystem, nodeFileSystem } from './disk/file-system.ts';
export { RaftError, type RaftErrorCode, type RaftErrorDetails } from './errors.ts';
export type { HistogramSnapshot } from './histogram.ts';
export { type LogStorage, MemoryStorage, type SnapshotFile, type StoredSnapshot } from './log/storage.ts';
export { largeEntryBytes } from './loop/busy.ts';
export type { TransferReason } from './members/leadership-transfer.ts';
export type { MembershipChange } from './members/membership.ts';
export { FrameKind } from './net/frame.ts';
export {
  PeerConnection,
  type PeerConnectionHandler,
  type PeerConnectionOptions,
  type PeerConnectionStats,
} from './net/peer-connection.ts';
export { RaftNode } from './node.ts';
export type { RaftNodeOptions } from './options.ts';
export type { LeaseMoment } from './read/lease.ts';
export type { LeaseReader } from './read/read-lease.ts';
export type { AppliedEntry, StateMachine, StateMachineSnapshot } from './state-machine.ts';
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
} from './status.ts';
export { decodeMessages, encodeMessages } from './wire/codec.ts';
export type { SnapshotAck, SnapshotAckStatus, SnapshotPiece } from './wire/snapshot-frame.ts';
export type { Transport, TransportHandler } from './wire/transport.ts';
