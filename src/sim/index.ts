/**
 * Deterministic simulation of dcache, and the checkers for its results. A seed defines a cluster, its faults and its
 * clients, and always gives the same run. The linearizability checker can be used on its own, and also checks recorded
 * histories.
 *
 * ```ts
 * import { checkLinearizable, HistoryRecorder, type RegisterAction, registerModel, simulate } from '#sim';
 *
 * console.log(simulate({ seed: 1 }).violation); // undefined: all checks passed
 *
 * const history = new HistoryRecorder<RegisterAction>();
 * const write = history.invoke('client 1', 'key', { f: 'write', value: '1' });
 * history.ok(write, { f: 'write', value: '1' });
 * const read = history.invoke('client 2', 'key', { f: 'read', value: undefined });
 * history.ok(read, { f: 'read', value: 'nil' }); // stale
 * console.log(checkLinearizable(registerModel, history.operations()).isLinearizable); // false
 * ```
 *
 * Reading order: `raft/run.ts`, `raft/node.ts`, `raft/checkers.ts`, `raft/faults.ts`; `nodes/run.ts` for complete
 * nodes; then `history.ts`, `checker/search.ts`, `checker/explain.ts`.
 */
export { RandomWrites } from './cache/random-writes.ts';
export { simulateFilledStore } from './capacity/filled-store.ts';
export { simulateCapacity } from './capacity/run.ts';
export { announcements } from './checker/announcements.ts';
export type { CacheAction, CacheStep } from './checker/cache-model.ts';
export { checkLinearizable, type Verdict } from './checker/check.ts';
export type { Explanation } from './checker/explain.ts';
export { type CacheFault, judgeCache } from './checker/judge-cache.ts';
export {
  type KeyValueAction,
  type KeyValueState,
  keyValueModel,
  type Model,
  type RegisterAction,
  type RegisterValue,
  registerEffect,
  registerModel,
} from './checker/model.ts';
export { Callers, Line } from './checker/pipeline-callers.ts';
export { HistoryFormatError, judgeHistory, parseHistory, type RecordedHistory } from './checker/recorded.ts';
export { renderExplanation } from './checker/render.ts';
export { SearchLimitError, type SearchOptions } from './checker/search.ts';
export { type Effect, findStaleRead, type StaleRead } from './checker/stale.ts';
export { simulateClient } from './client/run.ts';
export { enumerate } from './failover/choices.ts';
export { episodes, simulateFailover, stories } from './failover/run.ts';
export { HistoryRecorder, type Operation } from './history.ts';
export { aheadRuns } from './nodes/ahead-of-disk.ts';
export { applicationEvents } from './nodes/applications.ts';
export { simulateDeployment } from './nodes/deployment.ts';
export { countedEvents, type DriverFault, lossFaults } from './nodes/faults.ts';
export { type DriverMutation, driverMutations } from './nodes/mutation.ts';
export type { DriverRunOptions, DriverRunResult } from './nodes/options.ts';
export { pipelineRuns } from './nodes/pipelines.ts';
export { simulateDriver } from './nodes/run.ts';
export { stallRuns } from './nodes/stalled-disks.ts';
export { simulateBurst, simulateSlowDisk, simulateStall } from './overload/run.ts';
export { renderPlayer } from './player-page.ts';
export { type Mutation, mutations } from './raft/mutation.ts';
export { type RunOptions, type RunResult, type RunSummary, simulate } from './raft/run.ts';
export { Recording } from './recording.ts';
export { simulateHolderCrash } from './scripted/holder-crash.ts';
export { simulateLatency } from './scripted/latency.ts';
export type { NodeVersion } from './scripted/released-node.ts';
export { type Check, Violation } from './violation.ts';
