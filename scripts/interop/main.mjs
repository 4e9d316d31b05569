// `npm run interop` lists the tests with other projects' programs, and `npm run interop -- NAME [OPTION…]` builds the
// workspace and runs one. Most of them install their programs into a temporary directory.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { runNpm } from '../build/run-npm.mjs';

const suites = {
  applications: 'Vendure, n8n and RQ under dcache run; not in CI (needs root, postgresql and python3-rq)',
  clients: "ioredis's and Keyv's own tests on the test server",
  embedded: 'examples/embedded from the tarball, scaled from one instance to three and back',
  keyv: 'bcache and ClientStore under Keyv 5 and 6',
  laptop: 'the tarball with package managers, development tools, Deno, Bun and Windows (needs Linux, wine and wine64)',
  libraries: 'bcache with Drizzle, Prisma, Better Auth, GraphQL Yoga, Hono and Nitro (needs root and postgresql)',
  next: 'bcache through deployments of Next.js',
  nuxt: 'bcache through a build, a deployment and the development server of Nuxt',
  platform: 'failed requests and delays of an application while a hosting platform deploys it',
  programs: 'Redis programs, such as Bull, on a cluster',
  recipes: 'the recipes of docs/recipes.md',
  redis: 'the tests of Redis 7.0 and 8.0 on a node, and some on a follower; --follower runs all there (needs tcl)',
  serf: 'membership together with real Serf agents (needs serf)',
};

const [name, ...options] = process.argv.slice(2);
if (Object.hasOwn(suites, name)) {
  runNpm('run --silent prepare');
  const [file, ...flags] = name === 'platform' ? ['embedded', '--platform'] : [name];
  const script = fileURLToPath(new URL(`interop-${file}.mjs`, import.meta.url));
  process.exitCode = spawnSync(process.execPath, [script, ...flags, ...options], { stdio: 'inherit' }).status ?? 1;
} else {
  if (name !== undefined && name !== '--help') {
    console.error(`unknown suite ${name}; choose one of these\n`);
    process.exitCode = 2;
  }
  console.log('npm run interop -- NAME [OPTION…]   (the options are at the top of the files in scripts/interop)\n');
  for (const [suite, description] of Object.entries(suites)) console.log(`  ${suite.padEnd(14)}${description}`);
}
