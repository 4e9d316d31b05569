// Serves one example of examples/bcache/libraries over HTTP, for interop-libraries.mjs. It runs in that folder's copy.
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';

const load = (name) => import(pathToFileURL(`${name}.mjs`));
const [, , name] = process.argv;
const example = await load(name);
const orm = name === 'prisma' || name === 'better-auth' ? example : await load('drizzle');
await orm.cache.ready({ members: 3 });

const answer = async (response) => ({
  status: response.status,
  cookie: response.headers.getSetCookie()[0],
  body: await response.text(),
});
async function graphql(query) {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ query }) };
  const { data, errors } = await (await example.handle(new Request('http://shop/graphql', init))).json();
  if (errors) throw new Error(JSON.stringify(errors));
  return data.products;
}

const ormCalls = {
  read: (id) => orm.findProduct(id),
  rename: (id, text) => orm.write(['products'], (tx) => orm.renameProduct(tx, id, text)),
  rollBack: (id) =>
    orm
      .write(['products'], async (tx) => {
        await orm.renameProduct(tx, id, 'rolled back');
        await orm.findProduct(id);
        throw new Error('roll back');
      })
      .catch(() => {}),
  double: async (id) => (await orm.findProduct(id))[0].price.times(2),
};
const calls = {
  drizzle: ormCalls,
  prisma: ormCalls,
  hono: {
    ...ormCalls,
    read: async (id) => (await example.app.request(`/products/${id}`)).json(),
    status: async (id) => (await example.app.request(`/products/${id}`)).status,
  },
  yoga: {
    read: (id) => graphql(`{ products${id ? `(id: ${id})` : ''} { id name } }`),
    async rename(id, text) {
      await graphql(`mutation { rename(id: ${id}, name: "${text}") { id } }`);
      // The plugin does not wait for its invalidation.
      await orm.cache.flush({ peers: true });
    },
  },
  'better-auth': {
    async migrate() {
      const { getMigrations } = await import('better-auth/db/migration');
      await (await getMigrations(example.auth.options)).runMigrations();
    },
    request: async (path, init) =>
      answer(await example.auth.handler(new Request(`http://localhost/api/auth/${path}`, init))),
    storage: (method, ...args) => example.secondaryStorage[method](...args),
  },
}[name];

createServer(async (request, response) => {
  const [call, ...args] = await json(request);
  response.end(JSON.stringify((await calls[call](...args)) ?? null));
}).listen(process.env.PORT, '127.0.0.1', () => console.log('Listening'));
