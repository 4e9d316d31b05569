// Caches queries of Drizzle, and invalidates them after the commit.
import { createCache } from 'dcache/bcache';
import { eq } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { integer, numeric, pgTable, text } from 'drizzle-orm/pg-core';
import { cacheOptions } from './cache.mjs';

export const products = pgTable('products', { id: integer().primaryKey(), name: text(), price: numeric() });
export const db = drizzle(process.env.DATABASE_URL);
export const cache = await createCache(cacheOptions);

// Always query `db` here. The rows of a transaction may be rolled back.
export const findProduct = cache.wrap((id) => db.select().from(products).where(eq(products.id, id)), {
  name: 'product',
  ttl: '1h',
  tags: ['products'],
});

/** Runs a transaction that changes the tables named in `tags`. */
export async function write(tags, transaction) {
  try {
    return await db.transaction(transaction);
  } finally {
    // A commit can succeed although its reply is lost, so invalidate after an error too.
    cache.invalidateTags(tags);
    await cache.flush({ peers: true });
  }
}

export const renameProduct = (tx, id, name) => tx.update(products).set({ name }).where(eq(products.id, id));
