import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

/**
 * `.ci/run` and `scripts/test.mjs` pack the workspace before many tests with processes. The programs in its `lib/` start in less than
 * half the time, and are those that users install.
 */
const packed = process.env['PACKED_WORKSPACE'];
const program = (inLib: string, built: string): string =>
  packed === undefined ? fileURLToPath(new URL(`../${built}`, import.meta.url)) : join(packed, 'lib', inLib);

export const dcacheBin: string = program('dcache-bin.js', 'server/bin/dcache.js');
export const clientBin: string = program('dcache-client-bin.js', 'client/bin/dcache-client.js');
/** The URL of the module `dcache/embedded`. */
export const embeddedModule: string = pathToFileURL(program('embedded.js', 'embedded/index.ts')).href;
