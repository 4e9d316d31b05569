/**
 * Deterministic simulation of dcache, and the checkers for its results. A seed defines a cluster, its faults and its
 * clients, and always gives the same run. The linearizability checker can be used on its own, and also checks recorded
 * histories.
 *
 * ```ts
 * import { checkLinearizable, HistoryRecorder, type RegisterAction, registerModel, simulate } from '@dcache/sim';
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
export { RandomWrites } from './cache/random-writes.js';
export { simulateFilledStore } from './capacity/filled-store.js';
export { simulateCapacity } from './capacity/run.js';
export { announcements } from './checker/announcements.js';
export type { CacheAction, CacheStep } from './checker/cache-model.js';
export { checkLinearizable, type Verdict } from './checker/check.js';
export type { Explanation } from './checker/explain.js';
export { type CacheFault, judgeCache } from './checker/judge-cache.js';
export {
  type KeyValueAction,
  type KeyValueState,
  keyValueModel,
  type Model,
  type RegisterAction,
  type RegisterValue,
  registerEffect,
  registerModel,
} from './checker/model.js';
export { Callers, Line } from './checker/pipeline-callers.js';
export { HistoryFormatError, judgeHistory, parseHistory, type RecordedHistory } from './checker/recorded.js';
export { renderExplanation } from './checker/render.js';
export { SearchLimitError, type SearchOptions } from './checker/search.js';
export { type Effect, findStaleRead, type StaleRead } from './checker/stale.js';
export { simulateClient } from './client/run.js';
export { enumerate } from './failover/choices.js';
export { episodes, simulateFailover, stories } from './failover/run.js';
export { HistoryRecorder, type Operation } from './history.js';
export { aheadRuns } from './nodes/ahead-of-disk.js';
export { applicationEvents } from './nodes/applications.js';
export { simulateDeployment } from './nodes/deployment.js';
export { countedEvents, type DriverFault, lossFaults } from './nodes/faults.js';
export { type DriverMutation, driverMutations } from './nodes/mutation.js';
export type { DriverRunOptions, DriverRunResult } from './nodes/options.js';
export { pipelineRuns } from './nodes/pipelines.js';
export { simulateDriver } from './nodes/run.js';
export { stallRuns } from './nodes/stalled-disks.js';
export { renderPlayer } from './player-page.js';
export { type Mutation, mutations } from './raft/mutation.js';
export { type RunOptions, type RunResult, type RunSummary, simulate } from './raft/run.js';
export { Recording } from './recording.js';
export { simulateHolderCrash } from './scripted/holder-crash.js';
export { simulateLatency } from './scripted/latency.js';
export type { NodeVersion } from './scripted/released-node.js';
export { type Check, Violation } from './violation.js';
