// Checks out the test data of other projects at fixed commits, and arranges it for CONFORMANCE_DIR:
// `node scripts/test/fetch-conformance.mjs DIRECTORY`. Choose a directory outside this repository.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const [target] = process.argv.slice(2);
if (!target) {
  console.error('usage: node scripts/test/fetch-conformance.mjs DIRECTORY');
  process.exit(2);
}
const work = mkdtempSync(join(tmpdir(), 'dcache-conformance-'));

/** `copies` has the path in the repository for each path in the target. Returns the checkout. */
function checkOut(repository, commit, copies) {
  const cwd = mkdtempSync(join(work, 'checkout-'));
  const git = (...args) => execFileSync('git', args, { cwd, stdio: 'inherit' });
  git('init', '--quiet');
  git('fetch', '--quiet', '--depth=1', `https://github.com/${repository}.git`, commit);
  git('checkout', '--quiet', 'FETCH_HEAD');
  for (const [to, from] of Object.entries(copies)) cpSync(join(cwd, from), join(target, to), { recursive: true });
  return cwd;
}

try {
  checkOut('etcd-io/raft', 'cdfbeed3149e6dd1c7881853d8ed5993ffcd6be2', {
    'etcd-raft/interaction': 'testdata',
    'etcd-raft/quorum': 'quorum/testdata',
    'etcd-raft/confchange': 'confchange/testdata',
  });
  const encoders = ['go-hpack', 'haskell-http2-linear-huffman', 'nghttp2', 'nghttp2-change-table-size'];
  const stories = Object.fromEntries(encoders.map((name) => [`hpack/${name}`, name]));
  checkOut('http2jp/hpack-test-case', '8a1406e7d14bfcb6c046021f13cc15cfb162726d', stories);
  const porcupine = checkOut('anishathalye/porcupine', '012101c81a146b6556b7cdfc5d31c16a914edef3', {
    'histories/jepsen-etcd': 'test_data/jepsen',
    'histories/kv': 'test_data/kv',
  });
  // Only the tests of that project have the expected results.
  const checks = readFileSync(join(porcupine, 'porcupine_test.go'), 'utf8').matchAll(/checkJepsen\(t, (\d+), (\w+)\)/g);
  const verdicts = [...checks].map(
    ([, number, passes]) => `etcd_${number.padStart(3, '0')}.log ${passes === 'true' ? '' : 'not-'}linearizable\n`,
  );
  writeFileSync(join(target, 'histories/jepsen-etcd/VERDICTS'), verdicts.join(''));
} finally {
  rmSync(work, { recursive: true, force: true });
}
