// The parts of an ordinary Next.js site for which Next.js bundles the cache handlers again: middleware or a proxy, an edge
// route, and instrumentation.
import { eventually } from '#testing';

/** `interceptor` is `middleware`, which runs in the edge runtime, or `proxy`, which runs in Node.js. */
export function siteFiles({ interceptor, hasEdgeRoute }, bundler) {
  // webpack fails to build this route for the edge runtime in Next.js 16.5, even without a cache handler.
  const runtime = bundler === 'webpack' ? 'nodejs' : 'edge';
  return {
    [`${interceptor}.js`]: `import { NextResponse } from 'next/server';
export function ${interceptor}() { return NextResponse.next({ headers: { 'x-intercepted': 'yes' } }); }`,
    'instrumentation.js': 'export function register() { globalThis.isInstrumented = true; }',
    // Each cache has one UDP socket, for gossip.
    'app/process/route.js': `export async function POST() {
  const caches = process.report.getReport().libuv.filter(({ type }) => type === 'udp').length;
  return Response.json({ caches, isInstrumented: globalThis.isInstrumented });
}`,
    ...(hasEdgeRoute && {
      'pages/api/edge.js': `export const config = { runtime: 'edge' };
export default function handle() { return new Response(typeof EdgeRuntime); }`,
      'app/edge/route.js': `import { revalidateTag } from 'next/cache';
export const runtime = '${runtime}';
export async function GET() {
  const answer = await fetch(process.env.DATA_URL + 'edge', { next: { revalidate: 3600, tags: ['edge'] } });
  return new Response(await answer.text());
}
export async function POST() { revalidateTag('edge', { expire: 0 }); return new Response('ok'); }`,
    }),
  };
}

/** Checks two connected servers, which may run different builds. */
export async function checkSite(servers, { interceptor, hasEdgeRoute }, say) {
  const request = ({ port }, path, method = 'GET') => fetch(`http://127.0.0.1:${port}${path}`, { method });
  for (const server of servers) {
    const page = await request(server, '/static');
    say(`${server.version} runs its ${interceptor}`, page.ok && page.headers.get('x-intercepted') === 'yes');
    const { caches, isInstrumented } = await (await request(server, '/process', 'POST')).json();
    say(`${server.version} is instrumented, and holds one cache (found ${caches})`, isInstrumented && caches === 1);
  }
  if (!hasEdgeRoute) return;
  for (const server of servers)
    say(`${server.version} runs an edge API route`, (await (await request(server, '/api/edge')).text()) === 'string');
  const sharedAnswer = (what, previous) =>
    eventually(what, async () => {
      const [one, other] = await Promise.all(servers.map(async (server) => (await request(server, '/edge')).text()));
      return one === other && one.startsWith('answer-') && one !== previous && one;
    }).catch(() => undefined);
  let answer = await sharedAnswer('the edge routes agree');
  say('an edge route and the other server share a fetched response', answer !== undefined);
  for (const server of servers) {
    await request(server, '/edge', 'POST');
    answer = await sharedAnswer('the edge routes fetch again', answer);
    say(`a revalidation on ${server.version} reaches both servers`, answer !== undefined);
  }
}
