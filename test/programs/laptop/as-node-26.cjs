// Lets dcache start on Node.js 22, the last release that Wine 8 runs. The tests for Windows preload this file.
const { syncBuiltinESMExports } = require('node:module');
const { constants } = require('node:os');
const util = require('node:util');
const threads = require('node:worker_threads');

const reportVersion = () => Object.defineProperty(process.versions, 'node', { value: '26.0.0' });
reportVersion();
util.convertProcessSignalToExitCode = (signal) => 128 + constants.signals[signal];
globalThis.Float16Array = class Float16Array extends Uint16Array {};
globalThis.SuppressedError = class SuppressedError extends Error {};

// The thread of an embedded node starts from a text, and does not inherit `--require`.
threads.Worker = class extends threads.Worker {
  constructor(code, options) {
    super(options?.eval ? `'use strict';(${reportVersion})();${code}` : code, options);
  }
};
syncBuiltinESMExports();
