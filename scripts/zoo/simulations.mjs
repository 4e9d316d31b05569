// The simulations that `zoo.mjs` bundles with a bug.
export { simulateLeaves } from '../../src/serf/test/simulation/leaves.ts';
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
} from '../../src/sim/index.ts';
