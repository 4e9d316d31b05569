// Replaces systemctl on a test machine. It starts a service as its installed unit describes it: with the command line, the
// environment and the credentials, and as an ordinary user. It applies none of the unit's other restrictions.
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, globSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseEnv } from 'node:util';

const nobody = 65_534;
const [action, name] = process.argv.slice(2).filter((word) => !word.startsWith('-'));
const pidFile = `/run/${name}.pid`;

if (action === 'kill') await stop('SIGKILL');
else if (['enable', 'restart'].includes(action)) {
  await stop('SIGTERM');
  if (name === 'haproxy') start(['haproxy', '-db', '-f', '/etc/haproxy/haproxy.cfg']);
  else startUnit();
} else if (action !== 'daemon-reload') throw new Error(`${action} is not supported`);

async function stop(signal) {
  if (!existsSync(pidFile)) return;
  const pid = Number(readFileSync(pidFile, 'utf8'));
  if (existsSync(`/proc/${pid}`)) process.kill(pid, signal);
  while (existsSync(`/proc/${pid}`)) await sleep(50);
}

function startUnit() {
  const path = `/etc/systemd/system/${name}.service`;
  const credentials = `/run/credentials/${name}.service`;
  const unit = [path, ...globSync(`${path}.d/*.conf`)]
    .map((file) => readFileSync(file, 'utf8'))
    .join('\n')
    .replaceAll('\\\n', ' ')
    .replaceAll('%n', `${name}.service`)
    .replace(/\$\{CREDENTIALS_DIRECTORY\}/g, credentials);
  const valuesOf = (key) => [...unit.matchAll(new RegExp(`^${key}=-?(.*)`, 'gm'))].map(([, value]) => value);
  const install = (...args) => execFileSync('install', ['-o', String(nobody), ...args]);
  install('-d', credentials, `/var/lib/${valuesOf('StateDirectory')[0]}`);
  for (const [id, file] of valuesOf('LoadCredential').map((value) => value.split(':')))
    install('-m', '400', file, `${credentials}/${id}`);
  const lines = [
    ...valuesOf('Environment').flatMap((value) => value.split(' ')),
    ...valuesOf('EnvironmentFile').map((file) => readFileSync(file, 'utf8')),
  ];
  const env = { ...process.env, ...parseEnv(lines.join('\n')) };
  start(valuesOf('ExecStart')[0].split(/ +/), { env, uid: nobody, gid: nobody });
}

function start([program, ...args], options) {
  const log = openSync('/run/services.log', 'a');
  const child = spawn(program, args, { ...options, cwd: '/', detached: true, stdio: ['ignore', log, log] });
  writeFileSync(pidFile, String(child.pid));
  child.unref();
}
