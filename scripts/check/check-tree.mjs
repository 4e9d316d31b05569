// Checks rules that the linter does not cover: which package and directory may import which, no deep
// imports, no test support among the sources, no Math.random in the pure cores, and no second copy of some rules. Prints
// each line that breaks a rule, and exits with 1.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { kindOf } from '../test/test-choice.mjs';
import { againstOrder, unorderedDirectories } from './import-order.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');

/** The arrows in ARCHITECTURE.md: package -> the workspace packages that it may import. */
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
  server: ['#base', '#raft', '#serf', '#store', '#mux', '#grpc', '#protocol', '#state', '#redis', '#backup'],
  embedded: ['#base', '#raft', '#store', '#protocol', '#state', '#redis', '#backup', 'dcache'],
  client: ['#base', '#grpc', '#protocol', '#backup'],
  bcache: ['#base', '#serf'],
  all: ['dcache', '#client', 'bcache'],
  sim: ['#base', '#raft', '#store', '#grpc', '#state', '#protocol', 'bcache', 'dcache', '#client'],
};
/** Entry points other than the index, and the packages that may import each of them. */
const entries = {
  'dcache/simulation': ['sim'],
  '#raft/testing': ['sim'],
  '#grpc/client': ['client'],
  '#client/simulation': ['sim'],
  '#protocol/commands': ['state', 'backup', 'redis', 'server', 'embedded'],
  '#base/local-nodes': ['embedded', 'client'],
  '#base/sync-file': ['raft', 'serf', 'backup', 'bcache', 'client'],
  '#base/text-file': ['server', 'embedded', 'client'],
  '#base/data-directory': ['raft', 'serf', 'backup', 'server', 'embedded', 'client'],
  '#redis/thread': ['server', 'embedded'],
  'dcache/embedding/application': ['embedded'],
  'dcache/embedding/command-line': ['embedded'],
  'dcache/embedding/worker': ['embedded'],
};
/** Entry points that only the tests of these packages may import. */
const testEntries = {
  '#grpc/client': ['server'],
  '#raft/testing': ['server'],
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
    home: 'src/server/members/announcement.ts',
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
    home: 'src/server/group/request-gate.ts',
  },
  {
    what: 'how a node starts and stops',
    pattern: /\bnew Security\(|\bdescribeTakenPorts\((?!$|error: )/,
    home: 'src/server/lifecycle/lifecycle.ts',
  },
  {
    what: 'how a write gets a promise',
    pattern: /new Promise\b.*\.submit\(|commandBytes\(\w+\), resolve\b/,
    home: 'src/server/log/write-receiver.ts',
  },
  {
    what: 'how a node describes itself',
    pattern: /\bnodeMetrics\((?!$)|\boverview\(\{/,
    home: 'src/server/lifecycle/diagnostics.ts',
  },
];
/** Shared test helpers. Only tests may import them. */
const helpers = '#testing';
/** Names of test support, which belongs in the folder `test` of its package. */
const support = /(^|\/)(tests?|testing)\/|\.test\.(?!ts$)|\.helpers?\./;
/** What would also affect the other fast tests, which run in the same process. */
const affectsProcess = /^(test\.)?(before|after)(Each)?\(|^mock\.timers|syncBuiltinESMExports/;
const ours = new Set([...Object.values(arrows).flat(), '#client', helpers]);
const faults = [];

/** Returns the folders in `src` that a package does not publish: "!dist/build" in `files` excludes src/build. */
function unpublished({ files = [] }) {
  return files.map((pattern) => /^!dist\/([\w-]+)$/.exec(pattern)?.[1]).filter((folder) => folder !== undefined);
}

for (const name of readdirSync(join(root, 'packages')))
  if (arrows[name] === undefined && existsSync(join(root, 'packages', name, 'package.json')))
    faults.push(`packages/${name} has no arrows: add them to ARCHITECTURE.md and scripts/check/check-tree.mjs`);

for (const [name, allowed] of Object.entries(arrows)) {
  const source = join(root, 'packages', name, 'src');
  if (!existsSync(source)) continue;
  const manifest = JSON.parse(readFileSync(join(root, 'packages', name, 'package.json'), 'utf8'));
  if (helpers in (manifest.dependencies ?? {}))
    faults.push(`packages/${name}/package.json has ${helpers} among its dependencies: move it to the devDependencies`);
  const forTests = unpublished(manifest);
  faults.push(...unorderedDirectories(name, source));
  for (const file of readdirSync(source, { recursive: true }).map(String)) {
    if (!file.endsWith('.ts')) continue;
    const path = join(source, file);
    const isForTests = file.includes('.test.') || forTests.includes(file.split(sep)[0]);
    const place = relative(root, path);
    if (support.test(file.replaceAll(sep, '/')))
      faults.push(`${place} is test support: move it to packages/${name}/test, as CONTRIBUTING.md describes`);
    if (/\.[^./\\]+\.test\.ts$/.test(file) && kindOf(file) === 'fast')
      faults.push(`${place} has an unknown suffix, and would run as a fast test: use one from CONTRIBUTING.md`);
    readFileSync(path, 'utf8')
      .split('\n')
      .forEach((line, at) => {
        const from =
          /^\s*(?:import|export)\b.*\bfrom '([^']+)'|^} from '([^']+)'|(?:\bimport\(|^import )'([^']+)'/.exec(line);
        const target = from?.[1] ?? from?.[2] ?? from?.[3];
        const isTestEntry = testEntries[target]?.includes(name);
        if (!isForTests && (target?.startsWith('#') || isTestEntry))
          faults.push(`${place}:${at + 1} imports ${target}: only tests may do that`);
        if (target !== undefined && !target.startsWith('.')) {
          const owner = target.startsWith('@') ? target.split('/').slice(0, 2).join('/') : target.split('/')[0];
          if (ours.has(owner) && target !== owner && !entries[target]?.includes(name) && !isTestEntry)
            faults.push(`${place}:${at + 1} imports ${target}: only a package's index may be imported`);
          else if (owner === helpers) {
            if (!isForTests) faults.push(`${place}:${at + 1} imports ${helpers}: only tests may do that`);
          } else if (ours.has(owner) && !allowed.includes(owner))
            faults.push(
              `${place}:${at + 1} imports ${owner}: packages/${name} may import ${allowed.join(', ') || 'nothing'}`,
            );
        }
        const against = target?.startsWith('.') && !isForTests && againstOrder(name, file, target);
        if (against) faults.push(`${place}:${at + 1} imports ${target}: ${against}`);
        if (file.endsWith('.test.ts') && kindOf(file) === 'fast' && affectsProcess.test(line))
          faults.push(`${place}:${at + 1} would affect other fast tests: give the file the suffix .medium.test.ts`);
        const owner = owners[/\bnew (\w+)\(/.exec(line)?.[1]];
        if (
          ['server', 'embedded', 'redis'].includes(name) &&
          owner &&
          !isForTests &&
          file !== owner.replaceAll('/', sep)
        )
          faults.push(`${place}:${at + 1} repeats a rule of connections: use what ${owner} offers`);
        for (const { what, pattern, home } of isForTests ||
        !['server', 'embedded', 'redis', 'state', 'store'].includes(name)
          ? []
          : single)
          if (pattern.test(line) && place !== home)
            faults.push(`${place}:${at + 1} decides ${what}, as ${home} does: call that`);
        if (file.startsWith('core/') && !file.endsWith('.test.ts') && line.includes('Math.random'))
          faults.push(`${place}:${at + 1} uses Math.random: pass a source of randomness to the core instead`);
      });
  }
}

for (const fault of faults) console.error(fault);
if (faults.length > 0) process.exit(1);
console.log('all packages follow the rules of ARCHITECTURE.md');
