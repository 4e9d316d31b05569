import { ByteReader, ByteWriter } from '#base';
import type { SecurityHealth } from '../../config/security/security.ts';
import type { DownRecord } from '../membership/down-list.ts';
import { lossCauses, type WriteLoss } from '../recovery/write-losses.ts';

/*
 * The health report that members exchange:
 *
 *   report      flags:u8 | count:varint | { heard:u64 }* | backupProblem:text | [ assessment ] | [ down ] | [ security ]
 *               | [ loss ]
 *   assessment  toleratedFailures:varint | isCommitStalled:u8 | outage:text | count:varint | { warning:text }*
 *               | appliedIndex:varint | diskOutage:text | count:varint | { member:u64 | problem:text }*
 *   down        version:varint | count:varint | { name:text | isReplaced:u8 }*
 *   security    canRestart:u8 | count:varint | { warning:text }*
 *   loss        cause:u8 | atMs:varint | count:varint
 *
 * `Flag` defines the bits of `flags`. An empty text stands for undefined. Later versions may append fields.
 */

const Flag = {
  canVote: 1,
  reachesStore: 2,
  /** Two bits, which are always set together. */
  hasAssessment: 12,
  isStuck: 16,
  hasDown: 32,
  hasSecurity: 64,
  hasLoss: 128,
} as const;

/** What a node knows about its own access to the backup. */
export interface BackupHealth {
  /** Whether the backup, as the tiebreaker between two voters, would side with this node if the other voter failed. */
  readonly canVote: boolean;
  /** Whether the node can reach the object store that holds the backup. */
  readonly reachesStore: boolean;
  /** Why the node cannot rely on the backup. */
  readonly problem: string | undefined;
}

/** What is wrong with a member. The web UI shows these texts, and later versions may add others. */
export type MemberProblem =
  | 'failed'
  | 'not responding'
  | 'disk full'
  | 'stalled'
  | 'not serving'
  | 'backup problem'
  | 'cannot restart'
  | 'broken link';

/** The leader's assessment of the cluster's health. All members report this same result. */
export interface Assessment {
  readonly toleratedFailures: number;
  /** Whether the leader cannot commit its entries, although it has a majority with free disk space. */
  readonly isCommitStalled: boolean;
  /** Why the cluster cannot accept writes although it has a leader. */
  readonly outage: string | undefined;
  /** Whether the outage is caused by full disks. */
  readonly isOutOfSpace: boolean;
  readonly warnings: readonly string[];
  /** The most serious problem of each affected member, by Raft ID. */
  readonly problems: ReadonlyMap<number, MemberProblem>;
}

export interface HealthReport {
  /** The members from which the sender has a recent report. */
  readonly heard: readonly number[];
  readonly backup: BackupHealth;
  /** Whether the sender has a leader but cannot serve reads. See `NodeHealth`. */
  readonly isStuck: boolean;
  /** Only the leader sends `assessment` and `appliedIndex`. */
  readonly assessment: Assessment | undefined;
  readonly appliedIndex: number | undefined;
  /** The sender's copy of the `DownList`. */
  readonly down?: DownRecord;
  /** Sent only if there are warnings. */
  readonly security?: SecurityHealth | undefined;
  /** The latest recovery that may have lost writes, as far as the sender knows. */
  readonly loss?: WriteLoss | undefined;
}

export function encodeReport(report: HealthReport): Uint8Array {
  const { heard, backup, isStuck, assessment, appliedIndex = 0, down, security, loss } = report;
  const hasSecurity = security !== undefined && security.warnings.length > 0;
  const flags =
    (backup.canVote ? Flag.canVote : 0) |
    (backup.reachesStore ? Flag.reachesStore : 0) |
    (assessment ? Flag.hasAssessment : 0) |
    (isStuck ? Flag.isStuck : 0) |
    (down ? Flag.hasDown : 0) |
    (hasSecurity ? Flag.hasSecurity : 0) |
    (loss ? Flag.hasLoss : 0);
  const writer = new ByteWriter(64).u8(flags).varint(heard.length);
  for (const id of heard) writer.u64(id);
  writer.text(backup.problem ?? '');
  if (assessment) {
    const { toleratedFailures, isCommitStalled, outage = '', isOutOfSpace, warnings, problems } = assessment;
    writer.varint(toleratedFailures).u8(Number(isCommitStalled));
    writer.text(isOutOfSpace ? '' : outage).varint(warnings.length);
    for (const warning of warnings) writer.text(warning);
    writer.varint(appliedIndex).text(isOutOfSpace ? outage : '');
    writer.varint(problems.size);
    for (const [id, problem] of problems) writer.u64(id).text(problem);
  }
  if (down) {
    writer.varint(down.version).varint(down.nodes.length);
    for (const { name, isReplaced } of down.nodes) writer.text(name).u8(Number(isReplaced));
  }
  if (hasSecurity) {
    writer.u8(Number(security.canRestart)).varint(security.warnings.length);
    for (const warning of security.warnings) writer.text(warning);
  }
  if (loss) writer.u8(lossCauses.indexOf(loss.cause)).varint(loss.atMs).varint(loss.count);
  return writer.copy();
}

/** Decodes a report, with or without its optional parts. Throws a `BytesError` if it is malformed. */
export function decodeReport(bytes: Uint8Array): HealthReport {
  const reader = new ByteReader(bytes);
  const flags = reader.u8();
  let report: HealthReport = {
    heard: reader.many(() => reader.u64()),
    backup: {
      canVote: (flags & Flag.canVote) !== 0,
      reachesStore: (flags & Flag.reachesStore) !== 0,
      problem: reader.text() || undefined,
    },
    isStuck: (flags & Flag.isStuck) !== 0,
    ...((flags & Flag.hasAssessment) === 0
      ? { assessment: undefined, appliedIndex: undefined }
      : readAssessment(reader)),
  };
  if ((flags & Flag.hasDown) !== 0) report = { ...report, down: readDown(reader) };
  if ((flags & Flag.hasSecurity) !== 0)
    report = { ...report, security: { canRestart: reader.u8() !== 0, warnings: reader.many(() => reader.text()) } };
  return (flags & Flag.hasLoss) === 0 ? report : { ...report, loss: readLoss(reader) };
}

/** Returns undefined for a cause that a later version has added, or a time that no `Date` can hold. */
function readLoss(reader: ByteReader): WriteLoss | undefined {
  const cause = lossCauses[reader.u8()];
  const atMs = reader.varint();
  const count = reader.varint();
  return cause && !Number.isNaN(new Date(atMs).getTime()) ? { cause, atMs, count } : undefined;
}

function readDown(reader: ByteReader): DownRecord {
  return {
    version: reader.varint(),
    nodes: reader.many(() => ({ name: reader.text(), isReplaced: reader.u8() !== 0 })),
  };
}

function readAssessment(reader: ByteReader): Pick<HealthReport, 'assessment' | 'appliedIndex'> {
  const toleratedFailures = reader.varint();
  const isCommitStalled = reader.u8() !== 0;
  const otherOutage = reader.text();
  const warnings = reader.many(() => reader.text());
  const appliedIndex = reader.varint();
  const diskOutage = reader.text();
  const problems = new Map(reader.many(() => [reader.u64(), reader.text() as MemberProblem] as const));
  const outage = diskOutage || otherOutage || undefined;
  const isOutOfSpace = diskOutage !== '';
  return { appliedIndex, assessment: { toleratedFailures, isCommitStalled, outage, isOutOfSpace, warnings, problems } };
}
