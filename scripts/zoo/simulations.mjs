// The simulations that `zoo.mjs` bundles with a bug.
export { simulateLeaves } from '../../packages/serf/test/dist/simulation/leaves.js';
export {
  aheadRuns,
  pipelineRuns,
  simulate,
  simulateClient,
  simulateDeployment,
  simulateDriver,
  simulateFailover,
  simulateFilledStore,
  stallRuns,
} from '../../packages/sim/dist/index.js';
