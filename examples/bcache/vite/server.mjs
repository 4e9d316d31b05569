// A development server that renders pages with Vite. Edit page.mjs or cache.mjs while it runs: the count continues.
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import { createServer as createVite } from 'vite';

const root = fileURLToPath(new URL('.', import.meta.url));
const vite = await createVite({ root, appType: 'custom', server: { middlewareMode: true, ws: false } });

const server = createServer(async (_request, response) => {
  try {
    const { render } = await vite.ssrLoadModule('/page.mjs');
    response.end(render());
  } catch (error) {
    response.writeHead(500).end(error.message);
  }
});
server.listen(Number(process.env.PORT ?? 3000), () => console.log(`listening on port ${server.address().port}`));
