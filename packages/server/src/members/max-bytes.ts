import { pause, settingName } from '@dcache/base';
import { type Command, CommandType } from '@dcache/protocol/commands';
import type { CacheStateMachine } from '@dcache/state';
import type { NodeContext } from '../node/node-context.js';
import type { PoolMember } from './founder-vote.js';
import type { LocalNode } from './local-node.js';
import { memberTags } from './member-tags.js';

/** Interval of the check, in milliseconds. */
const pollIntervalMs = 500;

/**
 * Whether a node may set the limit of the cluster to its own. During a rolling update, a lower limit must apply when the first node
 * has less memory, and a higher one only when the last node has more.
 */
export function mayApply(own: number, present: number, members: readonly PoolMember[]): boolean {
  return own < present || members.every(({ tags }) => Number(tags.get(memberTags.maxBytes)) >= own);
}

/** For `--apply-max-bytes`: sets the limit of the cluster once, when this node is ready and `mayApply`. Never rejects. (ADR 143) */
export async function applyMaxBytes(
  { settings, clock, logger }: Pick<NodeContext, 'settings' | 'clock' | 'logger'>,
  group: { readonly stateMachine: CacheStateMachine; readonly router: { write(command: Command): Promise<unknown> } },
  { serf, openLog }: Pick<LocalNode, 'serf' | 'openLog'>,
  node: { isReady(): boolean; isOver(): boolean },
): Promise<void> {
  const { id, maxBytes, eviction } = settings;
  for (; !node.isOver(); await pause(clock, pollIntervalMs)) {
    if (!node.isReady()) continue;
    const before = group.stateMachine.store.stats().maxBytes;
    if (before === maxBytes) return;
    const isMember = ({ status, tags }: PoolMember): boolean =>
      status === 'alive' && tags.get(memberTags.cluster) === openLog.cluster;
    // The node that restarts last raises the limit.
    if (!mayApply(maxBytes, before, serf.members().filter(isMember))) return;
    try {
      await group.router.write({ type: CommandType.configure, only: 'maxBytes', maxBytes, eviction });
      logger.info(
        { id, maxBytes, before },
        `has set the memory limit of the cluster to its ${settingName('max-bytes')}`,
      );
      return;
    } catch (error) {
      logger.warn({ id, err: error }, 'the memory limit of the cluster could not be set; the node tries again');
    }
  }
}
