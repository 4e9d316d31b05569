import type { MemberStatus } from '../core/roster.ts';

/** Serf's numeric member statuses, where 0 means none. They are part of the wire protocol and must not change. */
export const statusNumbers: Readonly<Record<MemberStatus, number>> = { alive: 1, leaving: 2, left: 3, failed: 4 };
