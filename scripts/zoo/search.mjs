// Searches for one bug in a process of its own, which the bug may block or end:
// `search.mjs FILE core|driver|long|pipelines|stalls|ahead|calm|elections|usurpers|rebels|flickers|backups|deployments|settings|leaves|client FROM COUNT STORY`
// STORY is JSON, with further options of the run.
import { pathToFileURL } from 'node:url';

const [file, simulation, from, count, story] = process.argv.slice(2);
const {
  aheadRuns,
  pipelineRuns,
  simulate,
  simulateClient,
  simulateDeployment,
  simulateDriver,
  simulateFailover,
  simulateFilledStore,
  simulateLeaves,
  stallRuns,
} = await import(pathToFileURL(file).href);
/** Shorter than a normal run, with more faults. */
const short = { durationMs: 15_000, faultEveryMs: 1_000 };
/** Three nodes with right clocks, which elect leaders in unusual ways. */
const elections = { ...short, size: 3, hasRightClocks: true, faults: ['usurper', 'usurper', 'pause', 'transfer'] };
/** Only the first of these faults, with members that stay. */
const usurpers = { ...elections, isDurable: false, faults: ['usurper'], isRestless: false };
/** One of three nodes asks for votes, while another restarts again and again. */
const rebels = { ...elections, isDurable: true, faults: ['rebel'], isRestless: false };
/** The power fails again and again, so that logs end with incomplete writes. */
const flickers = { ...short, isDurable: true, faults: ['flicker', 'flicker', 'kill'], faultEveryMs: 6_000 };
/** Only disks hang. A broken connection or a new leader would end a wait that has no end by itself. */
const calm = { ...stallRuns, size: 3, faults: ['stalled disks'], isRestless: false };
const runs = {
  driver: short,
  long: {},
  pipelines: pipelineRuns,
  stalls: stallRuns,
  ahead: { ...short, ...aheadRuns },
  calm,
  elections,
  usurpers,
  rebels,
  flickers,
};

/** Resolves when the parent process has received the message. */
const tell = (message) => new Promise((resolve) => process.send(message, resolve));

for (let seed = Number(from); seed < Number(from) + Number(count); seed++) {
  await tell({ seed });
  const run =
    {
      core: simulate,
      client: simulateClient,
      backups: simulateFailover,
      deployments: simulateDeployment,
      settings: simulateFilledStore,
      leaves: simulateLeaves,
    }[simulation] ?? simulateDriver;
  const { violation } = await run({ ...runs[simulation], ...JSON.parse(story), seed });
  if (violation === undefined) continue;
  await tell({ seed, check: violation.check, message: violation.message });
  break;
}
process.exit();
