import { settingName } from '@dcache/base';
import { announcementOf, type PoolMember } from './announcement.js';

/*
 * Which of two embedded clusters goes on when they meet. The id of such a cluster contains the time of its start, so every member
 * knows it without a leader. (docs/design/membership.md#two-clusters-meet)
 *
 *     id  dca0 | seconds since 1970: 8 hexadecimal digits | 4 random digits
 */
const mark = 'dca0';

/** Replaces the beginning of a random id. */
export function datedClusterId(randomId: string, wallMs: number): string {
  const seconds = (Math.floor(wallMs / 1_000) >>> 0).toString(16).padStart(8, '0');
  return `${mark}${seconds}${randomId.slice(-4)}`;
}

/** A cluster without a time is older than all that have one. Of two without a time, neither is older. */
export function isOlder(cluster: string, than: string): boolean {
  return than.startsWith(mark) && (!cluster.startsWith(mark) || cluster < than);
}

/**
 * An older cluster that serves, among these live members. The remains of one that has lost its majority must not stop its successor.
 * Servers without a backup do not tell whether they lead, so two of them count as a cluster that serves.
 */
export function seniorOf(own: string, alive: readonly PoolMember[]): string | undefined {
  const older = alive.map(announcementOf).filter(({ cluster = own }) => isOlder(cluster, own));
  const serves = (cluster: string | undefined): boolean => {
    const members = older.filter((member) => member.cluster === cluster);
    if (members.some(({ leads }) => leads)) return true;
    const mayLead = members.some(({ leads }) => leads === undefined);
    return mayLead && members.length > 1 && !members.some(({ hasLostQuorum }) => hasLostQuorum);
  };
  return older.map(({ cluster }) => cluster).find(serves);
}

/** The node has stopped, because its cluster has met an older one. */
export class SupersededError extends Error {
  readonly code = 'superseded';

  constructor(own: string, senior: string) {
    super(
      `this node stops, because its cluster ${own} has discovered the older cluster ${senior}; they share no data. ` +
        'The younger one was bootstrapped while it could not reach the older one. Before you restart this instance, ' +
        `check that ${settingName('join')} leads to a running node of the older cluster`,
    );
  }
}
