import type { Logger } from '#base';
import type { AgentRpc } from '#serf';
import type { ApiServer } from '../api/api-server.ts';
import type { NodeBackup } from '../backup/node-backup.ts';
import type { LocalNode } from '../cluster/local-node.ts';
import type { Security } from '../config/security/security.ts';
import type { Replica } from '../replica/replica.ts';

/** The components that take part in leaving the cluster. */
interface DepartingNode {
  readonly replica: Replica;
  readonly localNode: LocalNode;
  readonly backup: NodeBackup | undefined;
}

/** The log message for each result of `Replica.leave`. */
const departureMessage = {
  left: 'left the cluster',
  last: 'stopping the last voter of the cluster',
  unheard: 'stopping without leaving the cluster: no member accepted the request',
} as const;

const stillNeededMessage =
  'stopping but remaining a member, because no leader removed this node and the others may need its vote; ' +
  'if the cluster is unavailable, restart this node or the missing nodes';
const noClusterMessage = 'stopping; this node did not belong to a cluster';

/**
 * Withdraws from the cluster gracefully. A node leaves the cluster if it runs in memory or was asked to leave.
 * Otherwise, it transfers leadership and remains a member. The last voter simply stops.
 */
export async function depart(
  { replica, localNode, backup }: DepartingNode,
  logger: Logger,
  leavesPermanently: boolean,
): Promise<void> {
  const { name, log, serf } = localNode;
  const hasCluster = log?.cluster !== undefined;
  if (replica.status() === undefined || backup?.failover.isStandby) {
    // There is no cluster to leave: the node is a standby, or has not started Raft because it was still waiting for the
    // `--bootstrap-expect` nodes.
    logger.info({ id: name }, noClusterMessage);
    await Promise.all([runStep('leave', () => serf.leave(), logger), backup?.finish()]);
  } else if (log?.isDurable && !leavesPermanently) {
    replica.stopTasks();
    await replica.cluster.departure.transferLeadership();
    await replica.messages.waitForSuccessor();
    logger.info({ id: name }, hasCluster ? 'stopping but remaining a member' : noClusterMessage);
    await backup?.finish();
  } else {
    const result = await replica.leave();
    if (hasCluster && result === 'unheard' && log.isDurable) logger.warn({ id: name }, stillNeededMessage);
    else logger.info({ id: name }, hasCluster ? departureMessage[result] : noClusterMessage);
    // Even the last voter sends a leave notice, because a member that was unresponsive needs it to continue.
    const needsLeaveNotice = result !== 'left' && !log?.isDurable;
    // The last upload does not wait for gossip, because the host may kill the process soon.
    await Promise.all([
      backup?.finish(),
      runStep('leave', () => serf.leave(), logger),
      needsLeaveNotice ? replica.cluster.leaveNotices.deliver() : undefined,
    ]);
  }
}

/** The components that are opened during startup. */
export interface StartedComponents {
  readonly localNode: LocalNode;
  readonly replica: Replica;
  readonly apiServer: ApiServer;
  readonly security: Security;
  /** The Serf RPC endpoint. Undefined if it is disabled or has not started. */
  readonly serfRpc: AgentRpc | undefined;
  readonly logger: Logger;
}

/** Closes the components in reverse startup order. If one step fails, the others still run. */
export async function tearDown({
  localNode,
  replica,
  apiServer,
  security,
  serfRpc,
  logger,
}: StartedComponents): Promise<void> {
  replica.stopTasks();
  localNode.stop();
  apiServer.close();
  security.stop();
  await runStep('serf rpc', () => serfRpc?.stop(), logger);
  await runStep('gossip', () => localNode.serf.stop(), logger);
  // `replica.stop` returns undefined if Raft never started. The storage must then be closed here.
  await runStep('log', () => replica.stop() ?? localNode.log?.storage.close(), logger);
  await runStep('peers', () => replica.links.stop(), logger);
  apiServer.end();
}

async function runStep(step: string, run: () => Promise<unknown> | undefined, logger: Logger): Promise<void> {
  try {
    await run();
  } catch (error) {
    logger.warn({ err: error, step }, 'a component failed to stop');
  }
}
