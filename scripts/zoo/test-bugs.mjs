// Bugs in code that the simulation replaces or does not reach. Each names the test that must find it.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { aheadTestBugs } from './ahead-bugs.mjs';
import { orderBugs } from './order-bugs.mjs';
import { syncBugs } from './sync-bugs.mjs';

const unitBugs = [
  {
    name: 'constant-salt',
    story: 'all encrypted objects share one key and nonce',
    file: 'backup/encrypted-storage.ts',
    edits: [['randomBytes(saltBytes)', 'Buffer.alloc(saltBytes)']],
  },
  {
    name: 'trusts-an-old-rate',
    story: 'after the link has become slow, every large write is sent twice',
    file: 'grpc/client/upload-rate.ts',
    edits: [['const measured =', 'if (!isSuccess) return; const measured =']],
  },
  {
    name: 'trusts-any-entry',
    story: "the client sends its secret to the address in another user's entry",
    file: 'base/files/local-nodes.ts',
    test: 'base/files/local-nodes.medium.test.ts',
    edits: [['(isOwn || provesSecret(entry, secret))', 'true']],
  },
  {
    name: 'swaps-the-kinds-of-disks',
    story: 'a one-off container outranks a volume',
    file: 'server/cluster/bootstrap/disk-kind.ts',
    edits: [["'directory' : 'volume'", "'volume' : 'directory'"]],
  },
  {
    name: 'closes-at-a-refusal',
    story: 'an intended refusal closes the connection',
    file: 'protocol/serving/serving-monitor.ts',
    test: 'redis/connection/outage-rules.test.ts',
    edits: [["(availability.kind !== 'normal' || !isLoadingError)", 'true']],
  },
  {
    name: 'opens-a-lease-too-early',
    story: 'a lease opens while the log has entries whose keys are not counted',
    file: 'raft/read/read-lease.ts',
    edits: [['if (applied < Math.min(this.#lastUncountedIndex, this.#options.core().lastIndex))', 'if (false)']],
  },
].map((bug) => ({ test: bug.file.replace(/ts$/, 'test.ts'), ...bug }));

export const testBugs = [...syncBugs, ...unitBugs, ...orderBugs, ...aheadTestBugs];

const pathOf = (file) => fileURLToPath(new URL(`../../src/${file}`, import.meta.url));

/** One message for each bug whose test is gone. */
export function missingTests() {
  return testBugs.flatMap(({ name, test }) =>
    existsSync(pathOf(test)) ? [] : `${name}: src/${test} does not exist; set the field "test" of this bug`,
  );
}

/**
 * Returns a finding if the test passes without the bug, and with it fails an assertion or runs for longer than `timeoutMs`.
 */
export function huntWithTest(bug, timeoutMs) {
  const test = pathOf(bug.test);
  const options = { encoding: 'utf8', timeout: timeoutMs, killSignal: 'SIGKILL' };
  const run = (env) => spawnSync(process.execPath, [test], { ...options, env: { ...process.env, ...env } });
  const plant = new URL('./plant.mjs', import.meta.url);
  const { stdout, error } = run({ ZOO_BUG: bug.name, NODE_OPTIONS: `--import=${plant}` });
  const hasTimedOut = error?.code === 'ETIMEDOUT';
  if (!(hasTimedOut || stdout.includes('ERR_ASSERTION')) || run({}).status !== 0) return undefined;
  return { seed: 1, check: hasTimedOut ? 'no end' : 'test', message: `${bug.test} fails` };
}
