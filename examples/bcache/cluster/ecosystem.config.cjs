// pm2 start ecosystem.config.cjs
module.exports = {
  apps: [
    {
      name: 'server',
      cwd: __dirname,
      script: 'server.mjs',
      exec_mode: 'cluster',
      instances: 4,
      // During a reload, PM2 waits this long for a new process before it stops the old process.
      listen_timeout: 30_000,
      // server.mjs ends its requests and leaves the cache within this time.
      kill_timeout: 10_000,
    },
  ],
};
