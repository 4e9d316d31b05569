import { writeFileSync } from 'node:fs';
import { checkApplication, gate, startPostgres } from './scenario.mjs';

const step = (name, typeVersion, parameters) => ({
  id: name,
  name,
  type: `n8n-nodes-base.${name}`,
  typeVersion,
  parameters,
  position: [0, 0],
});
const workflow = {
  id: 'calls',
  name: 'calls',
  active: false,
  nodes: [
    { ...step('webhook', 2, { path: 'add' }), webhookId: 'add' },
    step('httpRequest', 4, { url: `=${gate}/{{ $json.query.id }}` }),
  ],
  connections: { webhook: { main: [[{ node: 'httpRequest', type: 'main', index: 0 }]] } },
  settings: {},
};
writeFileSync('workflow.json', JSON.stringify(workflow));

const n8n = 'node_modules/.bin/n8n';
startPostgres();
await checkApplication({
  flags: ['--env', 'QUEUE_BULL_REDIS_HOST={host},QUEUE_BULL_REDIS_PORT={port},QUEUE_BULL_REDIS_PASSWORD={password}'],
  env: {
    EXECUTIONS_MODE: 'queue',
    ...{ DB_TYPE: 'postgresdb', DB_POSTGRESDB_HOST: '127.0.0.1', DB_POSTGRESDB_DATABASE: 'postgres' },
    ...{ N8N_DIAGNOSTICS_ENABLED: 'false', N8N_VERSION_NOTIFICATIONS_ENABLED: 'false', N8N_TEMPLATES_ENABLED: 'false' },
    ...{ N8N_LICENSE_AUTO_RENEW_ENABLED: 'false', N8N_COMMUNITY_PACKAGES_ENABLED: 'false', N8N_DISABLE_UI: 'true' },
    N8N_DISABLED_MODULES: 'mcp-registry',
  },
  setup: [
    [n8n, 'import:workflow', '--input=workflow.json'],
    [n8n, 'publish:workflow', '--id=calls'],
  ],
  web: [n8n, 'start'],
  // Both would open the same port for their task runners.
  worker: ['env', 'N8N_RUNNERS_BROKER_PORT=5680', n8n, 'worker', '--concurrency=1'],
  readyUrl: 'http://127.0.0.1:5678/healthz/readiness',
  addUrl: 'http://127.0.0.1:5678/webhook/add',
});
