import { ByteReader, ByteWriter } from '@dcache/base';

/*
 *   report      flags:u8 | count:varint | { heard:u64 }* | backupProblem:text | [ assessment ]
 *   assessment  toleratedFailures:varint | isStalled:u8 | outage:text | count:varint | { warning:text }*
 *
 * The flags are 1 for `canVote`, 2 for `reachesStore` and 4 if an assessment follows. An empty text stands for undefined. Later
 * versions may append fields.
 */

/** What a node knows about its own access to the backup. */
export interface BackupHealth {
  /** Whether the backup would vote for this node if it lost its only partner. */
  readonly canVote: boolean;
  readonly reachesStore: boolean;
  /** Why the node cannot rely on the backup. */
  readonly problem: string | undefined;
}

/** The leader's judgement of the cluster, which all members show. */
export interface Assessment {
  readonly toleratedFailures: number;
  /** Whether the leader cannot commit its entries, although it has a majority with free disk space. */
  readonly isStalled: boolean;
  /** Why the cluster takes no writes although it has a leader. */
  readonly outage: string | undefined;
  readonly warnings: readonly string[];
}

export interface HealthReport {
  /** The members from which the sender has a recent report. */
  readonly heard: readonly number[];
  readonly backup: BackupHealth;
  /** Only from a leader. */
  readonly assessment: Assessment | undefined;
}

export function encodeReport({ heard, backup, assessment }: HealthReport): Uint8Array {
  const flags = Number(backup.canVote) | (Number(backup.reachesStore) << 1) | (assessment ? 4 : 0);
  const writer = new ByteWriter(64).u8(flags).varint(heard.length);
  for (const id of heard) writer.u64(id);
  writer.text(backup.problem ?? '');
  if (assessment) {
    const { toleratedFailures, isStalled, outage = '', warnings } = assessment;
    writer.varint(toleratedFailures).u8(Number(isStalled)).text(outage).varint(warnings.length);
    for (const warning of warnings) writer.text(warning);
  }
  return writer.copy();
}

/** Throws a `BytesError`. */
export function decodeReport(bytes: Uint8Array): HealthReport {
  const reader = new ByteReader(bytes);
  const flags = reader.u8();
  return {
    heard: reader.many(() => reader.u64()),
    backup: { canVote: (flags & 1) !== 0, reachesStore: (flags & 2) !== 0, problem: reader.text() || undefined },
    assessment: (flags & 4) === 0 ? undefined : readAssessment(reader),
  };
}

function readAssessment(reader: ByteReader): Assessment {
  return {
    toleratedFailures: reader.varint(),
    isStalled: reader.u8() !== 0,
    outage: reader.text() || undefined,
    warnings: reader.many(() => reader.text()),
  };
}
