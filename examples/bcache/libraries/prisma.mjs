// Caches queries of Prisma, and invalidates them after the commit. Run `npx prisma generate` first.
import { PrismaPg } from '@prisma/adapter-pg';
import { createCache } from 'dcache/bcache';
import { cacheOptions } from './cache.mjs';
import { Prisma, PrismaClient } from './generated/client.ts';

const { Decimal } = Prisma;
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: process.env.DATABASE_URL }) });
export const cache = await createCache({
  ...cacheOptions,
  classes: { Decimal: { type: Decimal, encode: String, decode: (text) => new Decimal(text), immutable: true } },
});

// Always query `prisma` here. The rows of a transaction may be rolled back.
export const findProduct = cache.wrap((id) => prisma.product.findMany({ where: { id } }), {
  name: 'product',
  ttl: '1h',
  tags: ['products'],
});

/** Runs a transaction, and then invalidates `tags`. It does so after an error too, which may hide a commit. */
export const write = (tags, transaction) =>
  prisma.$transaction(transaction).finally(() => {
    cache.invalidateTags(tags);
    return cache.flush({ peers: true });
  });

export const renameProduct = (tx, id, name) => tx.product.update({ where: { id }, data: { name } });
