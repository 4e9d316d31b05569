// The simulations that `zoo.mjs` bundles with a bug.
export { simulateLeaves } from '../../packages/serf/test/dist/simulation/leaves.js';
export {
  pipelineRuns,
  simulate,
  simulateDeployment,
  simulateDriver,
  simulateFailover,
  simulateFilledStore,
  stallRuns,
} from '../../packages/sim/dist/index.js';
