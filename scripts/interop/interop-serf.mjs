// Runs the conformance list of src/serf/README.md: real Serf agents and our nodes in one pool on the loopback
// interface. The `serf` program must be on the PATH. Takes about five minutes; `--quick` skips the checks with long
// waits. Exits with 1 if a check fails.
import { hasSerf } from '../../src/serf/test/interop/lab.ts';
import { runSuite } from '../../src/serf/test/interop/suite.ts';

if (!(await hasSerf())) {
  console.error('the serf program is not on the PATH (on Debian: apt install serf)');
  process.exit(2);
}
const extent = process.argv.includes('--quick') ? 'quick' : 'full';
const results = await runSuite(extent, ({ id, title, tookMs, detail, error, skipped }) => {
  const verdict = error !== undefined ? 'FAIL' : skipped !== undefined ? 'SKIP' : 'pass';
  const more = error?.message ?? skipped ?? detail;
  console.log(`${verdict} ${String(id).padStart(2)} ${title} (${tookMs} ms)${more === '' ? '' : `: ${more}`}`);
});
const failed = results.filter((result) => result.error !== undefined).length;
const skipped = results.filter((result) => result.skipped !== undefined).length;
if (skipped > 0) console.log(`${skipped} could not be run on this machine`);
console.log(`${results.length - failed - skipped} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
