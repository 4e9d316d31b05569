import { fileURLToPath } from 'node:url';

/**
 * Tests with processes run the bundles that users install, which also start faster and need half the memory of the
 * sources. `npm test` updates them. Before `node --test FILE`, run `npm run build`.
 */
const bundle = (name: string): URL => new URL(`../../lib/${name}`, import.meta.url);

export const dcacheBin: string = fileURLToPath(bundle('dcache-bin.js'));
export const clientBin: string = fileURLToPath(bundle('dcache-client-bin.js'));
/** The URL of the module `dcache/embedded`. */
export const embeddedModule: string = bundle('embedded.js').href;
