// A reporter for `node --test`: one line of JSON with the duration of each file. If a record is wanted, it also appends the
// CPU time of each file to `TEST_RECORD.cpu`, which `print-costs.mjs` reads.
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { record } from './test-skips.mjs';

const statPath = '/proc/self/stat';
const ticksPerSecond = 100;
const costsPath = process.env.TEST_RECORD && existsSync(statPath) ? `${process.env.TEST_RECORD}.cpu` : undefined;
let countedSeconds = 0;

// biome-ignore lint/style/noDefaultExport: Node.js takes the default export as the reporter.
export default async function* times(events) {
  for await (const { type, data } of events) {
    record({ type, data });
    if (type !== 'test:complete' || data.nesting !== 0 || resolve(data.name) !== data.file) continue;
    const time = { file: data.file, ms: data.details.duration_ms };
    if (costsPath) appendFileSync(costsPath, `${JSON.stringify({ ...time, cpuSeconds: newCpuSeconds() })}\n`);
    yield `${JSON.stringify(time)}\n`;
  }
}

/**
 * Returns the CPU time of the file that has just finished. When a process exits, Linux adds its time, and that of the children
 * it has waited for, to its parent's `cutime` and `cstime` (proc(5)). Orphaned processes are not counted.
 */
function newCpuSeconds() {
  const stat = readFileSync(statPath, 'utf8');
  const [userTicks, systemTicks] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(13, 15);
  const before = countedSeconds;
  countedSeconds = (Number(userTicks) + Number(systemTicks)) / ticksPerSecond;
  return countedSeconds - before;
}
