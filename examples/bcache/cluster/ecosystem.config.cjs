// pm2 start ecosystem.config.cjs
module.exports = {
  apps: [
    {
      name: 'server',
      cwd: __dirname,
      script: 'server.mjs',
      exec_mode: 'cluster',
      instances: 4,
      env: { INSTANCES: 4 },
      // server.mjs ends its requests and leaves the cache within this time.
      kill_timeout: 10_000,
    },
  ],
};
