// Generates the scenarios of a seed.
import { SeededRandom } from '#base';

const scenarioCount = 33;
const candidatesPerScenario = 300;

export const dimensions = {
  api: ['client', 'redis', 'http', 'embedded', 'bcache'],
  keys: ['hot', 'skewed', 'distinct', 'read-mostly', 'write-mostly', 'crawled'],
  values: ['small', 'medium', 'large'],
  state: ['empty', 'full'],
  storage: ['memory', 'disk', 'engine', 'shards'],
  nodes: [1, 3],
  condition: [
    'healthy',
    'link-delay',
    'distant-server',
    'load-balancer',
    'dropped-connection',
    'paused-follower',
    'dead-follower',
    'killed-leader',
    'stopped-leader',
    'slow-storage',
    'stalled-storage',
  ],
};

/** Regressions that need more values together than pairwise testing covers. Each seed has a scenario for each. */
export const requiredCombinations = [
  // The leader keeps its log for a member that stays dead.
  {
    api: 'redis',
    keys: 'write-mostly',
    values: 'small',
    state: 'empty',
    storage: 'memory',
    condition: 'dead-follower',
  },
  // Reads of a large value queue behind a write.
  {
    api: 'client',
    keys: 'read-mostly',
    values: 'medium',
    state: 'empty',
    storage: 'memory',
    condition: 'distant-server',
  },
  // A large write follows reads of all keys.
  { api: 'redis', keys: 'crawled', values: 'small', nodes: 1, condition: 'healthy' },
];

/**
 * The scenarios of bcache's Redis bus, which are the same for each seed. In a `burst`, one instance writes `bytes`. In a
 * `bulk` write, every instance does. A `steady` load has 200 values of 10 KB a second.
 */
export const busScenarios = [
  { load: 'burst', instances: 4, bytes: 10e6, rounds: 3 },
  { load: 'burst', instances: 20, bytes: 1e6, rounds: 3 },
  { load: 'bulk', instances: 32, bytes: 250e3, rounds: 1 },
  { load: 'steady', instances: 20, bytes: 0, rounds: 2 },
].map((scenario) => ({
  ...scenario,
  api: 'redis-bus',
  name: `bcache/redis-bus/${scenario.load}/${scenario.instances}`,
}));

/** Whether the nodes run inside the application's processes. */
export const isInProcess = ({ api }) => api === 'embedded' || api === 'bcache';
/** Whether the nodes run with `--engine`, in front of one Redis server or a cluster. */
export const hasEngine = ({ storage }) => storage === 'engine' || storage === 'shards';
/** Whether the application can subscribe to changes. An engine has keyspace notifications, but no watches. */
export const hasEvents = (scenario) => !hasEngine(scenario) || scenario.api === 'redis';
export const hasProxy = ({ condition }) => condition === 'load-balancer' || condition === 'dropped-connection';

function isPossible(scenario) {
  const { api, keys, values, state, storage, nodes, condition } = scenario;
  // These patterns have their own value size, so `values` selects only their request rate.
  if (keys === 'write-mostly' && values !== 'small') return false;
  if (keys === 'read-mostly' && values !== 'medium') return false;
  // This pattern tests dcache's own eviction.
  if (keys === 'crawled' && hasEngine(scenario)) return false;
  // The large write must fit into one value.
  if (keys === 'crawled' && (state !== 'full' || values === 'large')) return false;
  if (condition === 'distant-server') return nodes === 1 && values !== 'large' && !isInProcess(scenario);
  if (api === 'bcache' && storage === 'disk') return false;
  // Nodes with an engine are independent, so losing another node does not affect the application's node.
  if (hasEngine(scenario) && (isInProcess(scenario) || /leader|follower/.test(condition))) return false;
  if (condition.endsWith('storage')) return storage === 'disk';
  if (isInProcess(scenario) && hasProxy(scenario)) return false;
  if (condition === 'link-delay') return nodes === 3 || !isInProcess(scenario);
  return nodes === 3 || condition === 'healthy' || condition === 'dropped-connection';
}

/**
 * Most faults need a combination of two or three values. Of many random candidates, this function therefore keeps the
 * candidate with the most pairs of values that earlier scenarios have not covered (pairwise testing).
 */
export function generateScenarios(seed) {
  const random = new SeededRandom(seed);
  const pick = ([dimension, values]) => [dimension, values[random.below(values.length)]];
  const draw = (required) => ({ ...Object.fromEntries(Object.entries(dimensions).map(pick)), ...required });
  const uses = new Map();
  const novelty = (scenario) => pairsOf(scenario).reduce((sum, pair) => sum + 8 ** -(uses.get(pair) ?? 0), 0);
  return Array.from({ length: scenarioCount }, (_, at) => {
    const candidates = Array.from({ length: candidatesPerScenario }, () => draw(requiredCombinations[at])).filter(
      isPossible,
    );
    const chosen = candidates.reduce((best, next) => (novelty(next) > novelty(best) ? next : best));
    for (const pair of pairsOf(chosen)) uses.set(pair, (uses.get(pair) ?? 0) + 1);
    return { ...chosen, name: Object.values(chosen).join('/'), seed: random.below(2 ** 30) };
  });
}

function pairsOf(scenario) {
  const values = Object.values(scenario);
  return values.flatMap((first, at) => values.slice(at + 1).map((second) => `${first} ${second}`));
}
