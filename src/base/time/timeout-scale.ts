const requestedScale = Number(globalThis.process?.env?.['RAFT_TEST_TIMEOUT_SCALE']);

/**
 * The multiplier for the election timeout, and for the waits that must outlast an election. It is 1 except in the
 * integration tests. It is not a user setting, because read leases need the same timeout on all nodes.
 */
export const timeoutScale: number =
  Number.isInteger(requestedScale) && requestedScale > 1 && requestedScale <= 10 ? requestedScale : 1;
