// Caches public responses of Hono. Concurrent requests for a URL run its handler once in the whole cluster.
import { hash } from 'node:crypto';
import { eq } from 'drizzle-orm';
import { Hono } from 'hono';
import { cache, db, products } from './drizzle.mjs';

// A page can refer to the scripts of its release, so the next release must not serve it.
const { RELEASE = '1' } = process.env;

/** Use it only for routes whose response is finite, and depends on nothing but the URL. */
const cached = (options) => async (c, next) => {
  let hasRun = false;
  const render = async (_key, { skip }) => {
    hasRun = true;
    await next();
    if (c.res.status !== 200 || c.res.headers.has('set-cookie')) return skip();
    return { headers: [...c.res.headers], body: await c.res.clone().arrayBuffer() };
  };
  const page = await cache.getOrSet(`page:${RELEASE}:${hash('sha256', c.req.url)}`, render, options);
  if (!hasRun) return page === undefined ? next() : new Response(page.body, { headers: page.headers });
};

// After a change, invalidate the tag as `write` in drizzle.mjs does.
export const app = new Hono().get('/products/:id', cached({ ttl: '1h', tags: ['products'] }), async (c) => {
  const rows = await db
    .select()
    .from(products)
    .where(eq(products.id, Number(c.req.param('id'))));
  return rows.length === 0 ? c.notFound() : c.json(rows);
});
