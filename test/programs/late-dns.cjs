// Loaded into each thread of an application: the name web.test has the addresses in the file HOSTS_FILE, and none without it.
const dns = require('node:dns');
const { existsSync, readFileSync } = require('node:fs');

const { lookup } = dns.promises;
dns.promises.lookup = async (host, options) => {
  if (host !== 'web.test') return lookup(host, options);
  const file = process.env.HOSTS_FILE;
  if (!existsSync(file)) throw Object.assign(new Error(`getaddrinfo ENOTFOUND ${host}`), { code: 'ENOTFOUND' });
  return JSON.parse(readFileSync(file, 'utf8')).map((address) => ({ address, family: 4 }));
};

// The thread of a node gets no preloaded modules, so this one passes itself on.
const threads = require('node:worker_threads');
if (threads.isMainThread)
  threads.Worker = class extends threads.Worker {
    constructor(code, options) {
      super(code, { ...options, execArgv: ['--require', __filename] });
    }
  };
