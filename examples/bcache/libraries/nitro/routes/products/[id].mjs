import { defineEventHandler, readBody } from 'h3';
import { defineCachedFunction, useStorage } from 'nitropack/runtime';
import pg from 'pg';

const db = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const findProduct = defineCachedFunction(
  async (id) => (await db.query('select * from products where id = $1', [id])).rows,
  {
    name: 'product',
    getKey: (id) => id,
    maxAge: 3600,
  },
);

export default defineEventHandler(async (event) => {
  const { id } = event.context.params;
  if (event.method !== 'PUT') return findProduct(id);
  await db.query('update products set name = $2 where id = $1', [id, (await readBody(event)).name]);
  await useStorage('cache').removeItem(`nitro:functions:product:${id}.json`);
  return null;
});
