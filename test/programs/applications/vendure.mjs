import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { checkApplication, gate, startPostgres } from './scenario.mjs';

// A project of Vendure is its configuration, its plugins and two entry points. None of them knows of dcache.
writeFileSync(
  'config.js',
  `const { JobQueueService, PluginCommonModule, RedisCachePlugin, VendurePlugin } = require('@vendure/core');
const { BullMQJobQueuePlugin } = require('@vendure/job-queue-plugin/package/bullmq');
const { REDIS_HOST: host, REDIS_PORT: port, REDIS_PASSWORD: password } = process.env;
const connection = { host, port: Number(port), password, maxRetriesPerRequest: null };

let queue;
class Jobs {
  constructor(service) { this.service = service; }
  async onModuleInit() {
    queue = await this.service.createQueue({ name: 'calls', process: async (job) => (await fetch('${gate}/' + job.data.id)).json() });
  }
}
Reflect.defineMetadata('design:paramtypes', [JobQueueService], Jobs);
VendurePlugin({ imports: [PluginCommonModule], compatibility: '^3.0.0' })(Jobs);
const add = (request, response, next) => queue.add({ id: request.query.id }).then(() => response.end(), next);

module.exports = {
  apiOptions: { hostname: '127.0.0.1', port: 3000, middleware: [{ route: 'add', handler: add }] },
  authOptions: { superadminCredentials: { identifier: 'owner', password: 'only-for-this-test' } },
  dbConnectionOptions: { type: 'postgres', host: '127.0.0.1', username: 'postgres', database: 'postgres', synchronize: true },
  paymentOptions: { paymentMethodHandlers: [] },
  plugins: [BullMQJobQueuePlugin.init({ connection }), RedisCachePlugin.init({ redisOptions: connection }), Jobs],
};`,
);
writeFileSync('index.js', "require('@vendure/core').bootstrap(require('./config'));");
writeFileSync(
  'index-worker.js',
  "require('@vendure/core').bootstrapWorker(require('./config')).then((worker) => worker.startJobQueue());",
);

execFileSync('npm', ['pkg', 'set', 'scripts.start=node index.js']);
startPostgres();
await checkApplication({
  env: { VENDURE_DISABLE_TELEMETRY: 'true', npm_config_update_notifier: 'false' },
  web: ['npm', 'start'],
  worker: ['node', 'index-worker.js'],
  readyUrl: 'http://127.0.0.1:3000/health',
  addUrl: 'http://127.0.0.1:3000/add',
  repeatsJobs: true,
});
