import type { NodeStatus } from '#protocol';

/** A node's status, for operators and health probes. */
export type ServerStatus = NodeStatus & {
  /** The limit for `liveBytes`. */
  readonly maxBytes: number;
};
