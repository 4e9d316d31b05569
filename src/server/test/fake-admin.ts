import assert from 'node:assert/strict';
import type { AdminHandler } from '../api/grpc/admin.ts';

const unexpected = (): never => assert.fail('unexpected call of the admin handler');

/** The admin handler of a ready node. Every operation fails, so a test replaces the operations that it expects. */
export const fakeAdmin: AdminHandler = {
  diagnostics: { isReady: true, status: unexpected, identity: unexpected, activity: unexpected },
  transferLeadership: unexpected,
  leave: unexpected,
  saveSnapshot: unexpected,
  restoreSnapshot: unexpected,
  setMaxBytes: unexpected,
};
