import type { NodeId } from '#raft';
import { type AgentOptions, PoolAgent } from '../platform/pool.ts';
import { addressOf, hostOf, voterLimit } from './layout.ts';

/** Starts an agent that announces a node of `cluster` with the tags of every release, and has no node behind it. */
export function startBareAgent(options: Omit<AgentOptions, 'host'>, id: NodeId, cluster: string): PoolAgent {
  const agent = new PoolAgent({ ...options, host: hostOf(id) });
  void agent.setTags({ raft_id: String(id), cluster, rpc_addr: addressOf(id), voters: String(voterLimit) });
  void agent.start();
  void agent.seek([agent.address]).start();
  return agent;
}
