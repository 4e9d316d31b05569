import { writeFileSync } from 'node:fs';
import { checkApplication, gate } from './scenario.mjs';

writeFileSync(
  'jobs.py',
  `from urllib.request import urlopen

def call(number):
    return urlopen('${gate}/' + number).read()
`,
);
writeFileSync(
  'web.py',
  `import os, redis, rq
from wsgiref.simple_server import make_server

queue = rq.Queue(connection=redis.from_url(os.environ['REDIS_URL']))

def serve(request, respond):
    if request['PATH_INFO'] == '/add':
        queue.enqueue('jobs.call', request['QUERY_STRING'].removeprefix('id='))
    respond('200 OK', [])
    return []

make_server('127.0.0.1', 3000, serve).serve_forever()
`,
);

await checkApplication({
  flags: ['--env', 'RQ_REDIS_URL={url}'],
  web: ['/usr/bin/python3', 'web.py'],
  worker: ['rq', 'worker'],
  readyUrl: 'http://127.0.0.1:3000/',
  addUrl: 'http://127.0.0.1:3000/add',
});
