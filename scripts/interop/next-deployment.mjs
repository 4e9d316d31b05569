// Takes two standalone builds of a Next.js app through a rolling deployment, a rollback and a restart, under requests.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually, freePort } from '#testing';
import { checkSite } from './next-site.mjs';
import { underRequests } from './under-requests.mjs';

/** Outside the project, so that a standalone server cannot use the project's node_modules. */
const releases = mkdtempSync(join(tmpdir(), 'bcache-next-releases-'));
process.once('exit', () => rmSync(releases, { recursive: true, force: true }));

/** Each page shows its version, whether the build or a server rendered it, and when. */
export function deploymentFiles(version, hasCacheComponents) {
  const stamp = `['stamp', '${version}', process.env.BUILD_TOKEN ? 'build' : 'server', Date.now()].join('-')`;
  const page = (tag, revalidate) => `import { cacheLife, cacheTag, unstable_cache } from 'next/cache';
import Button from '../button.jsx';
export default async function Page() {
  ${
    hasCacheComponents
      ? `'use cache'; cacheTag('${tag}'); cacheLife({ revalidate: ${revalidate || 86_400}, expire: 864000 });`
      : `await unstable_cache(async () => 1, ['${tag}'], { tags: ['${tag}'], revalidate: ${revalidate} })();`
  }
  return <p>{${stamp}}<Button /></p>;
}`;
  return {
    ...Object.fromEntries(
      ['static', 'path', 'tag', 'stale'].map((name) => [`app/${name}/page.jsx`, page(name, false)]),
    ),
    'app/time/page.jsx': page('time', 2),
    'app/button.jsx': `'use client'; export default function Button() { return <button>${version}</button>; }`,
    'app/change/route.js': `import { revalidatePath, revalidateTag } from 'next/cache';
export async function POST() {
  revalidatePath('/path'); revalidateTag('tag', { expire: 0 }); revalidateTag('stale', 'max');
  return new Response('ok');
}`,
    'pages/legacy.jsx': `export const getStaticProps = () => ({ props: { stamp: ${stamp} } });
export default function Page({ stamp }) { return <p>{stamp}</p>; }`,
    'pages/api/change.js':
      "export default async function change(_, response) { await response.revalidate('/legacy'); response.end(); }",
  };
}

/** Keeps the standalone output of the last build, and returns its directory. */
export function keepRelease(project) {
  const release = mkdtempSync(join(releases, 'release-'));
  const options = { recursive: true, preserveTimestamps: true, verbatimSymlinks: true };
  cpSync(join(project, '.next/standalone'), release, options);
  cpSync(join(project, '.next/static'), join(release, '.next/static'), options);
  return release;
}

/** `builds` has the directories of `v1` and `v2`, and `site` describes them. `launch(args, cwd, env)` starts a server. */
export async function checkDeployment(builds, site, launch, say) {
  const first = await freePort({ count: 4 });
  const serving = [];
  const start = async (version, directory = copyOf(builds[version])) => {
    const server = await launch(['server.js'], directory, { CACHE_LISTEN: `127.0.0.1:${first}-${first + 3}` });
    serving.push(Object.assign(server, { version, directory }));
    return server;
  };
  const stop = async (server, drain) => {
    serving.splice(serving.indexOf(server), 1);
    await drain?.();
    server.process.kill('SIGTERM');
    await once(server.process, 'exit');
  };
  const changed = ['/path', '/tag', '/legacy'];
  const allFrom = async (origin, server, paths) =>
    (await Promise.all(paths.map((path) => stampOf(server, path)))).every((stamp) => stamp.includes(origin));
  const soon = (what, check) =>
    eventually(what, check).then(
      () => say(what, true),
      () => say(what, false),
    );
  const old = [await start('v1'), await start('v1')];
  const request = (count) => stampOf(serving[count % serving.length], count % 5 ? '/static' : '/time', true);
  await underRequests(request, async (drain) => {
    const fresh = await start('v2');
    for (const server of [old[0], fresh])
      say(`${server.version} serves its prerendered pages`, await allFrom('build', server, [...changed, '/stale']));
    await checkSite([old[0], fresh], site, say);
    for (const path of ['/change', '/api/change'])
      await fetch(`http://127.0.0.1:${old[0].port}${path}`, { method: 'POST' });
    for (const server of [old[0], fresh]) {
      for (const path of [...changed, '/time'])
        await soon(`${server.version} renders ${path} again`, () => allFrom('server', server, [path]));
      say(`${server.version} serves a stale page once more`, await allFrom('build', server, ['/stale']));
      await soon(`${server.version} refreshes it`, () => allFrom('server', server, ['/stale']));
    }
    const page = await stampOf(old[0], '/tag');
    say('the servers of one build share a page', (await stampOf(old[1], '/tag')) === page);
    for (const server of old) await stop(server, drain);
    await fetch(`http://127.0.0.1:${fresh.port}/change`, { method: 'POST' });
    const back = await start('v1');
    await stop(fresh, drain);
    say('a rollback does not bring back prerendered pages', await allFrom('server', back, changed));
    say('a rollback sees the revalidations that it missed', (await stampOf(back, '/tag')) !== page);
  });
  const [last] = serving;
  await stop(last);
  const restarted = await start('v1', last.directory);
  say('a restart of all servers does not bring back prerendered pages', await allFrom('server', restarted, changed));
  say('an unchanged page is still prerendered', await allFrom('build', restarted, ['/static']));
  await stop(restarted);
}

/** Each server has its own files, with new modification times. */
function copyOf(release) {
  const copy = mkdtempSync(join(releases, 'server-'));
  cpSync(release, copy, { recursive: true, verbatimSymlinks: true });
  return copy;
}

/** Throws unless the page belongs to the server's build. */
async function stampOf({ port, version }, path, checksScripts = false) {
  const html = await (await fetch(`http://127.0.0.1:${port}${path}`)).text();
  const [stamp = html] = /stamp-v\d-\w+-\d+/.exec(html) ?? [];
  assert.ok(stamp.startsWith(`stamp-${version}`), `${version} serves ${stamp} at ${path}`);
  for (const [, script] of checksScripts ? html.matchAll(/<script src="(\/[^"]+)"/g) : [])
    assert.equal((await fetch(`http://127.0.0.1:${port}${script}`, { method: 'HEAD' })).status, 200, script);
  return stamp;
}
