/**
 * Known bugs for a run, to prove that the checks detect them. They are in the code around the core: the driver, the
 * disk or the operator.
 */
export const mutations = [
  /** A crash loses term and vote, but not the log, so that a node votes twice in one term. */
  'forget-hard-state',
  /** Responses are sent before the data on which they depend is on disk. */
  'answer-before-sync',
  /** The disk reports writes that it has not done. */
  'sync-does-nothing',
  /** After a restart, data that was read is treated as durable. */
  'trust-page-cache',
  /** A node without a disk returns with its old id, although it has lost its votes and entries. */
  'reuse-identity',
  /** A leader serves reads from its own state without a quorum. */
  'read-without-quorum',
  /** A read is served before the state machine has applied its index. */
  'read-before-applied',
  /** One node applies other data than the log contains. */
  'apply-something-else',
  /** A repeated command takes effect twice. */
  'apply-retries-twice',
] as const;
export type Mutation = (typeof mutations)[number];
