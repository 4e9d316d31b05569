// A response cache for GraphQL Yoga. Serve `handle` like `yoga`, for example with `createServer(handle)`.
import { AsyncLocalStorage } from 'node:async_hooks';
import { useResponseCache } from '@graphql-yoga/plugin-response-cache';
import { eq } from 'drizzle-orm';
import { createSchema, createYoga } from 'graphql-yoga';
import { cache, db, products, renameProduct } from './drizzle.mjs';

// A response depends on the schema and the resolvers of its release.
const { RELEASE = '1' } = process.env;
const responses = cache.namespace('graphql');
const requestStart = new AsyncLocalStorage();

const responseCache = {
  get: (key) => JSON.parse(responses.get(`${RELEASE}:${key}`) ?? 'null'),
  set(key, result, entities, ttlMs) {
    const all = [...entities];
    // A value has at most 1,024 tags, so a large response depends on all entities of its types.
    const tagsOf = ({ typename, id }) => [typename, `${typename}:${all.length > 500 ? '*' : id}`];
    try {
      const tags = [...new Set(all.flatMap(tagsOf))];
      responses.set(`${RELEASE}:${key}`, JSON.stringify(result), { ttl: ttlMs, tags, since: requestStart.getStore() });
    } catch (error) {
      console.error('the response was not cached:', error);
    }
  },
  async invalidate(entities) {
    for (const { typename, id } of entities)
      responses.invalidateTags(id === undefined ? typename : [`${typename}:${id}`, `${typename}:*`]);
    await cache.flush({ peers: true });
  },
};

const schema = createSchema({
  typeDefs: `
    type Product { id: Int!, name: String }
    type Query { products(id: Int): [Product] }
    type Mutation { rename(id: Int!, name: String!): [Product] }`,
  resolvers: {
    Query: {
      products: (_, { id }) =>
        db
          .select()
          .from(products)
          .where(id && eq(products.id, id)),
    },
    Mutation: { rename: (_, { id, name }) => renameProduct(db, id, name).returning() },
  },
});
// All users share these responses. For private data, `session` must return the user's id.
const yoga = createYoga({
  schema,
  plugins: [useResponseCache({ cache: responseCache, session: () => null, ttl: 3_600_000 })],
});

export const handle = (...request) => requestStart.run(cache.mark(), () => yoga(...request));
