// Runs one scenario on one version, in its own network and mount namespaces.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '#base';
import { delayedHost, prepareDelays } from '../application/delays.mjs';
import { Bench, processorMs } from '../cluster.mjs';
import { serveCalls } from './calls.mjs';
import { deploy } from './deployment.mjs';
import { hasEvents } from './scenarios.mjs';

const warmUpSeconds = 2;
const measuredSeconds = 12;
const faultAtMs = 1_500;
const probeIntervalMs = 250;
const probeTimeoutMs = 1_000;

const bench = new Bench();
// On a real disk, the two versions would stall each other.
execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', bench.folder]);
process.on('exit', () => {
  execFileSync('umount', ['--lazy', bench.folder]);
  bench.end();
});
process.on('SIGTERM', () => process.exit(1));
let deployment;
let injectFault;
serveCalls({ prepare, measure });

async function prepare(scenario, lib) {
  const { condition } = scenario;
  const severity = new SeededRandom(scenario.seed + 1).next();
  const between = (low, high) => Math.round(low + severity * (high - low));
  const syncMs = { 'link-delay': 0, 'slow-storage': between(10, 40), 'stalled-storage': between(7_000, 9_000) }[
    condition
  ];
  const startDelays = syncMs === undefined ? undefined : await prepareDelays(bench, between(2, 15), syncMs);
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  deployment = await deploy(bench, scenario, lib, condition === 'link-delay' ? delayedHost : '127.0.0.1');
  const { nodes, application, subscriber, proxy } = deployment;
  if (scenario.state === 'full') await application.call('age');
  if (hasEvents(scenario)) await subscriber.call('subscribe');
  injectFault = {
    'link-delay': startDelays,
    'distant-server': () => proxy.delay(between(70, 80)),
    'slow-storage': startDelays,
    'stalled-storage': () => setTimeout(startDelays(), syncMs / 2),
    'dead-follower': () => nodes[2].child.kill('SIGKILL'),
    'killed-leader': () => nodes[0].child.kill('SIGKILL'),
    'stopped-leader': () => nodes[0].child.kill('SIGTERM'),
    'dropped-connection'() {
      proxy.addSuccessor();
      setTimeout(proxy.dropConnections, between(1_000, 2_000));
    },
    'paused-follower'() {
      nodes[2].child.kill('SIGSTOP');
      setTimeout(() => nodes[2].child.kill('SIGCONT'), between(3_000, 5_000));
    },
  }[condition];
}

async function measure() {
  const { nodes, application, subscriber } = deployment;
  await application.call('run', warmUpSeconds);
  const usages = new Map([...nodes, application].map((owner) => [owner, trackUsage(owner.child)]));
  const probes = [];
  const timer = setInterval(() => {
    probes.push(isAnyReady(nodes));
    for (const usage of usages.values()) usage();
  }, probeIntervalMs);
  if (injectFault) setTimeout(injectFault, faultAtMs);
  const result = await application.call('run', measuredSeconds);
  clearInterval(timer);
  const ofNodes = nodes.map((node) => usages.get(node)());
  const ofApplication = usages.get(application)();
  return {
    ...result,
    events: await settledEvents(subscriber),
    unready: probeIntervalMs * (await Promise.all(probes)).filter((isReady) => !isReady).length,
    nodeCpu: ofNodes.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
    nodeMemory: Math.max(...ofNodes.map(({ peakMiB }) => peakMiB)),
    appCpu: ofApplication.cpuMs,
    appMemory: ofApplication.peakMiB,
  };
}

async function isAnyReady(nodes) {
  const probe = (node) => Promise.race([node.isReady().catch(() => false), sleep(probeTimeoutMs)]);
  return (await Promise.all(nodes.map(probe))).includes(true);
}

/** The number of delivered events, once no more arrive. */
async function settledEvents(subscriber, before) {
  const count = await subscriber.call('events');
  return count === before ? count : sleep(300).then(() => settledEvents(subscriber, count));
}

/** Returns a function that reads the CPU time from now on and the peak memory. Both stay readable after an exit. */
function trackUsage(child) {
  const startMs = processorMs(child);
  let usage;
  return () => {
    const isRunning = child.exitCode === null && child.signalCode === null;
    const peak = isRunning && /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'));
    if (peak) usage = { cpuMs: processorMs(child) - startMs, peakMiB: peak[1] / 1_024 };
    return usage;
  };
}
