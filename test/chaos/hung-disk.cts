/**
 * Loaded into each thread of a node (`NODE_OPTIONS=--require`). A sync of the log waits while the file exists that `CHAOS_HANG_FILE`
 * names, as on a volume that hangs.
 */
const fs: typeof import('node:fs') = require('node:fs');
const modules: typeof import('node:module') = require('node:module');

const sync = fs.fdatasyncSync;
const never = new Int32Array(new SharedArrayBuffer(4));
Object.assign(fs, {
  fdatasyncSync: (fd: number): void => {
    while (fs.existsSync(process.env['CHAOS_HANG_FILE'] ?? '')) Atomics.wait(never, 0, 0, 20);
    sync(fd);
  },
});
modules.syncBuiltinESMExports();
