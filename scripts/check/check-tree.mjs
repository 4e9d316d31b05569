// Checks rules that the linter does not cover: which package and directory may import which, no deep
// imports, no test support among the sources, no Math.random in the pure cores, and no second copy of some rules. Prints
// each line that breaks a rule, and exits with 1.
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { kindOf } from '../test/test-choice.mjs';
import { againstOrder, unorderedDirectories } from './import-order.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');

/** The arrows in ARCHITECTURE.md: package -> the packages that it may import. */
const arrows = {
  base: [],
  testing: ['#base'],
  raft: ['#base'],
  serf: ['#base'],
  store: ['#base'],
  mux: ['#base'],
  grpc: ['#base'],
  protocol: ['#base'],
  lua: ['#base'],
  state: ['#base', '#raft', '#store', '#protocol'],
  backup: ['#base', '#protocol', '#state'],
  redis: ['#base', '#store', '#protocol', '#state', '#lua'],
  engine: ['#base', '#store', '#protocol', '#state', '#redis'],
  server: ['#base', '#raft', '#serf', '#store', '#mux', '#grpc', '#protocol', '#state', '#redis', '#backup', '#engine'],
  embedded: ['#base', '#raft', '#store', '#protocol', '#state', '#redis', '#backup', '#server'],
  client: ['#base', '#grpc', '#protocol', '#backup'],
  bcache: ['#base', '#serf'],
  all: ['#server', '#client', '#bcache'],
  bin: ['#server', '#embedded', '#client'],
  sim: ['#base', '#raft', '#store', '#grpc', '#state', '#protocol', '#bcache', '#server', '#client'],
};
/** Entry points other than the index, and the packages that may import each of them. */
const entries = {
  '#embedded/certificate': ['bin'],
  '#embedded/run': ['bin'],
  '#server/simulation': ['sim'],
  '#raft/testing': ['sim'],
  '#engine/address': ['server'],
  '#grpc/client': ['client', 'sim'],
  '#client/simulation': ['sim'],
  '#protocol/commands': ['state', 'backup', 'redis', 'engine', 'server', 'embedded'],
  '#base/local-nodes': ['embedded', 'client'],
  '#base/sync-file': ['raft', 'serf', 'backup', 'bcache', 'client'],
  '#base/text-file': ['engine', 'server', 'embedded', 'client'],
  '#base/data-directory': ['raft', 'serf', 'backup', 'server', 'embedded', 'client'],
  '#redis/thread': ['server', 'embedded'],
  '#server/embedding/application': ['embedded'],
  '#server/embedding/command-line': ['embedded'],
  '#server/embedding/worker': ['embedded'],
};
/** Entry points that only the tests of these packages may import. */
const testEntries = {
  '#grpc/client': ['server'],
  '#raft/testing': ['server'],
  '#server/test': ['engine'],
  '#state/testing': ['redis', 'server'],
};
/**
 * Rules of connections that exist once, for the main thread and for I/O threads: the constructor of what applies them, and the
 * only file that may call it.
 */
const owners = {
  ReplyQueue: 'connection/connection-output.ts',
  RespRequestReader: 'syntax/sizes.ts',
  HttpGetFastPath: 'api/http/plain-path.ts',
  HttpSetFastPath: 'api/http/plain-path.ts',
};
/** Rules that the server and its store must contain only once: what they decide, a pattern that finds another copy, and the file that has the rule. */
const single = [
  {
    what: 'what a gossip tag means',
    pattern: /^(?!\s*(\/?\*|\/\/)).*(\.tags\b|\btags\??\.\w|\btags [,}]|[{,] tags,|setTags\(\{)/,
    home: 'src/server/cluster/gossip/announcement.ts',
  },
  {
    what: 'whether an entry has expired',
    pattern: /expiresAtMs\b.{0,9} [!=]== 0 (&&|\|\|).*[<>]/,
    home: 'src/store/expiry/has-expired.ts',
  },
  {
    what: 'how a list is read from bytes',
    pattern: /for \(let \w+ = reader\.varint\(\)/,
    home: 'src/base/bytes/bytes.ts',
  },
  {
    what: 'the name of a key',
    pattern: /Buffer\.from\((\w+)\.buffer, \1\.byteOffset, \1\.length\)\.toString\('latin1'\)/,
    home: 'src/state/key-name.ts',
  },
  {
    what: 'which time to live a write gets by default',
    pattern: /\bwithDefaultTtl\((?!command: |write, )/,
    home: 'src/server/serving/request-gate.ts',
  },
  {
    what: 'how a node starts and stops',
    pattern: /\bnew Security\(|\bdescribeTakenPorts\((?!$|error: )/,
    home: 'src/server/node/lifecycle/lifecycle.ts',
  },
  {
    what: 'how a write gets a promise',
    pattern: /new Promise\b.*\.submit\(|commandBytes\(\w+\), resolve\b/,
    home: 'src/protocol/write-receiver.ts',
  },
  {
    what: 'how a node describes itself',
    pattern: /\bnodeMetrics\((?!$)|\boverview\(\{/,
    home: 'src/server/node/lifecycle/diagnostics.ts',
  },
];
/** Shared test helpers. Only tests may import them. */
const helpers = '#testing';
/** Names of test support, which belongs in the folder `test` of its package. */
const support = /(^|\/)(tests?|testing)\/|\.test\.(?!ts$)|\.helpers?\./;
/** What would also affect the other fast tests, which run in the same process. */
const affectsProcess = /^(test\.)?(before|after)(Each)?\(|^mock\.timers|syncBuiltinESMExports/;
/** Directories of a package that only its tests and its build use. */
const unpublished = ['test', 'build'];
const faults = [];

for (const name of readdirSync(join(root, 'src')))
  if (arrows[name] === undefined)
    faults.push(`src/${name} has no arrows: add them to ARCHITECTURE.md and scripts/check/check-tree.mjs`);

for (const [name, allowed] of Object.entries(arrows)) {
  const source = join(root, 'src', name);
  faults.push(...unorderedDirectories(name, source));
  for (const file of readdirSync(source, { recursive: true }).map(String)) {
    if (!file.endsWith('.ts')) continue;
    const path = join(source, file);
    const isForTests = file.includes('.test.') || unpublished.includes(file.split(sep)[0]);
    const isHelper = file.startsWith(`test${sep}`);
    const place = relative(root, path);
    if (!isHelper && support.test(file.replaceAll(sep, '/')))
      faults.push(`${place} is test support: move it to src/${name}/test, as CONTRIBUTING.md describes`);
    if (/\.[^./\\]+\.test\.ts$/.test(file) && kindOf(file) === 'fast')
      faults.push(`${place} has an unknown suffix, and would run as a fast test: use one from CONTRIBUTING.md`);
    readFileSync(path, 'utf8')
      .split('\n')
      .forEach((line, at) => {
        const from =
          /^\s*(?:import|export)\b.*\bfrom '([^']+)'|^} from '([^']+)'|(?:\bimport\(|^import )'([^']+)'/.exec(line);
        const target = from?.[1] ?? from?.[2] ?? from?.[3];
        const fault = target !== undefined && importFault(name, allowed, path, target, isForTests);
        if (fault) faults.push(`${place}:${at + 1} imports ${target}: ${fault}`);
        const against = target?.startsWith('.') && !isForTests && name !== 'bin' && againstOrder(name, file, target);
        if (against) faults.push(`${place}:${at + 1} imports ${target}: ${against}`);
        if (file.endsWith('.test.ts') && kindOf(file) === 'fast' && affectsProcess.test(line))
          faults.push(`${place}:${at + 1} would affect other fast tests: give the file the suffix .medium.test.ts`);
        const owner = owners[/\bnew (\w+)\(/.exec(line)?.[1]];
        if (
          ['server', 'engine', 'embedded', 'redis'].includes(name) &&
          owner &&
          !isForTests &&
          file !== owner.replaceAll('/', sep)
        )
          faults.push(`${place}:${at + 1} repeats a rule of connections: use what ${owner} offers`);
        for (const { what, pattern, home } of isForTests ||
        !['server', 'engine', 'embedded', 'redis', 'state', 'store'].includes(name)
          ? []
          : single)
          if (pattern.test(line) && place !== home)
            faults.push(`${place}:${at + 1} decides ${what}, as ${home} does: call that`);
        if (file.startsWith('core/') && !file.endsWith('.test.ts') && line.includes('Math.random'))
          faults.push(`${place}:${at + 1} uses Math.random: pass a source of randomness to the core instead`);
      });
  }
}

/** Says why a file of a package must not import `target`. Undefined if it may. */
function importFault(name, allowed, path, target, isForTests) {
  if (target.startsWith('.')) {
    const [owner, directory] = relative(join(root, 'src'), join(path, '..', target)).split(sep);
    // The executables import single files, so that each loads only what it needs.
    if (owner !== name && name !== 'bin') return `import another package by its name, as in #${owner}`;
    return directory === 'test' && !isForTests ? 'only tests may do that' : undefined;
  }
  if (!target.startsWith('#')) return undefined;
  if (target === helpers || testEntries[target]?.includes(name))
    return isForTests ? undefined : 'only tests may do that';
  const [owner] = target.split('/');
  if (target !== owner && !entries[target]?.includes(name)) return "only a package's index may be imported";
  return allowed.includes(owner) ? undefined : `src/${name} may import ${allowed.join(', ') || 'nothing'}`;
}

for (const fault of faults) console.error(fault);
if (faults.length > 0) process.exit(1);
console.log('all packages follow the rules of ARCHITECTURE.md');
