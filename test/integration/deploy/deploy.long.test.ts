import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { DockerfileParser } from 'dockerfile-ast';
import { parseAllDocuments } from 'yaml';
import { readEnvironment } from '#server/embedding/command-line';
import { eventually, freePort, temporaryDirectory } from '#testing';
import { clientBin, dcacheBin, run } from '../support/harness.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

/** Returns the flags in the help text of a program. */
function flagsOf(bin: string, ...command: string[]): Set<string> {
  const help = execFileSync(process.execPath, [bin, ...command, '--help'], { encoding: 'utf8' });
  return new Set([...help.matchAll(/--[a-z][a-z-]*/g)].map(([flag]) => flag));
}

const serverFlags = flagsOf(dcacheBin);
const allFlags = new Set([...serverFlags, ...['run', 'dev'].flatMap((command) => [...flagsOf(dcacheBin, command)])]);
const clientFlags = new Set(
  [
    [],
    ['set'],
    ['get'],
    ['delete'],
    ['snapshot-restore'],
    ['bench'],
    ['watch'],
    ['backup-restore'],
    ['import'],
    ['export'],
  ].flatMap((command) => [...flagsOf(clientBin, ...command)]),
);

/** Checks that the text contains flags, and that the program accepts all of them. */
function checkFlags(text: string, flags: ReadonlySet<string>, where: string): void {
  const used = [...text.matchAll(/(?<![\w-])--[a-z][a-z-]*/g)].map(([flag]) => flag);
  assert.ok(used.length > 0, `${where} gives no flag`);
  for (const flag of used) assert.ok(flags.has(flag), `${where} gives ${flag}, which the command line does not take`);
}

test('the Dockerfile has several stages, runs as an unprivileged user, and has a health check', () => {
  const file = DockerfileParser.parse(read('Dockerfile'));
  const instructions = file.getInstructions().map((one) => ({
    keyword: one.getKeyword(),
    text: one.getRawArgumentsContent() ?? '',
  }));
  const of = (keyword: string): string[] =>
    instructions.filter((one) => one.keyword === keyword).map((one) => one.text);
  const known = new Set(
    ['FROM', 'ARG', 'WORKDIR', 'COPY', 'RUN', 'ENV', 'USER', 'VOLUME', 'EXPOSE'].concat(
      'HEALTHCHECK',
      'ENTRYPOINT',
      'CMD',
    ),
  );
  for (const { keyword } of instructions) assert.ok(known.has(keyword), `${keyword} is none that is needed here`);

  const froms = file.getFROMs();
  assert.equal(froms.length, 2);
  assert.equal(froms[0]?.getBuildStage(), 'build');
  const image = of('ARG').find((text) => text.startsWith('NODE_IMAGE='))!;
  assert.match(image, /^NODE_IMAGE=node:\d+(\.\d+)*-slim$/, 'a version is pinned');
  const engines = JSON.parse(read('package.json')) as { engines: { node: string } };
  const [major] = /\d+/.exec(image.slice('NODE_IMAGE=node:'.length))!;
  assert.ok(Number(major) >= Number(/\d+/.exec(engines.engines.node)![0]), 'one that is supported');

  const final = instructions.slice(instructions.findLastIndex((one) => one.keyword === 'FROM'));
  const user = final.findIndex((one) => one.keyword === 'USER');
  assert.ok(user > 0 && !/^(root|0)\b/.test(final[user]!.text), 'not as root');
  assert.ok(!final.slice(user).some((one) => one.keyword === 'RUN'), 'nothing is installed after that');
  assert.ok(!final.some((one) => one.keyword === 'RUN' && /npm|apt/.test(one.text)), 'no package manager in what runs');
  const copies = file.getCOPYs().filter((copy) => copy.getRange().start.line > froms[1]!.getRange().start.line);
  assert.ok(copies.length > 0);
  for (const copy of copies) assert.equal(copy.getFromFlag()?.getValue(), 'build', 'what runs is what was built');
  assert.match(of('RUN').join('\n'), /npm ci .*--omit=dev /);
  assert.doesNotMatch(of('RUN').join('\n'), /npm install/, 'only what the lock file says');
  assert.doesNotMatch(of('ENV').join('\n'), /TOKEN|KEY|SECRET|ENCRYPT/i, 'no secrets in layers');
  for (const variable of of('ENV')
    .join(' ')
    .match(/DCACHE_\w+/g) ?? [])
    assert.deepEqual(readEnvironment({ [variable]: 'x' }).warnings, [], 'the server knows the variable');
  for (const keyword of ['ENTRYPOINT', 'CMD'])
    assert.ok(Array.isArray(JSON.parse(of(keyword).at(-1)!)), 'no shell between');
  assert.deepEqual(of('EXPOSE').join(' ').split(' ').sort(), ['9000/tcp', '9000/udp', '9200']);
  // Each source of a COPY exists, and .dockerignore does not exclude it.
  const ignored = read('.dockerignore').split('\n');
  for (const text of instructions
    .slice(0, -final.length)
    .filter((one) => one.keyword === 'COPY')
    .map((one) => one.text))
    for (const source of text.split(' ').slice(0, -1)) {
      assert.ok(ignored.includes(`!${source}`), `${source} is kept out by .dockerignore`);
      assert.ok(readdirSync(join(root, source, '..')).length > 0);
    }
});

test('the health check of the image detects whether the server responds', async () => {
  const text = DockerfileParser.parse(read('Dockerfile')).getHEALTHCHECKs()[0]!.getRawArgumentsContent()!;
  const [, script = ''] = JSON.parse(text.slice(text.indexOf('['))) as string[];
  const check = async (port: number, ...flags: string[]): Promise<number | null> =>
    (await run('env', [`DCACHE_RPC_PORT=${port}`, process.execPath, script.replace(/^\/app/, root), ...flags])).code;
  for (const protocol of ['--resp', '--grpc', '--http']) {
    const [port, serf, unused] = [await freePort(), await freePort(), await freePort()];
    // Any address of the machine except the usual one.
    const flags = [protocol, '--standalone', '--serf-addr', `[::1]:${serf}`, '--rpc-port', String(port)];
    const node = spawn(process.execPath, [dcacheBin, ...flags], { stdio: 'ignore' });
    try {
      await eventually(`a node with ${protocol} is live`, async () => (await check(port, protocol)) === 0);
      if (protocol !== '--http') continue;
      await eventually('the flags of the node count', async () => (await check(unused, ...flags)) === 0);
      // A copy without any other module of the server.
      const copy = temporaryDirectory('dcache-check-');
      for (const file of ['package.json', 'src/bin/healthcheck.ts', 'src/server/observe/liveness.ts'])
        cpSync(join(root, file), join(copy, file));
      writeFileSync(join(copy, 'dcache.toml'), `# rpc-port = ${unused}\nrpc-port = ${port}\n`);
      for (const args of [flags, ['--conf', join(copy, 'dcache.toml')]]) {
        const { code, stderr } = await run(process.execPath, [join(copy, 'src/bin/healthcheck.ts'), ...args]);
        assert.equal(code, 0, stderr);
      }
      assert.equal(await check(unused, protocol), 1, 'nobody there');
      node.kill('SIGSTOP');
      assert.equal(await check(port, protocol), 1, 'a stuck node');
    } finally {
      node.kill('SIGKILL');
    }
  }
});

interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  // biome-ignore lint/suspicious/noExplicitAny: a manifest of any kind; the tests check the parts that they use.
  readonly spec: any;
}

test('the Kubernetes manifests are consistent, and start dcache with valid flags', () => {
  const text = read('deploy/kubernetes/dcache.yaml');
  const documents = parseAllDocuments(text);
  for (const document of documents) assert.deepEqual(document.errors, []);
  const all = documents.map((document) => document.toJS() as Manifest);
  const one = (kind: string, name: string): Manifest => {
    const found = all.find((manifest) => manifest.kind === kind && manifest.metadata.name === name);
    assert.ok(found, `no ${kind} ${name}`);
    return found;
  };
  const set = one('StatefulSet', 'dcache').spec;
  const peers = one('Service', set.serviceName).spec;
  assert.equal(peers.clusterIP, 'None', 'headless: its name is every pod');
  assert.equal(peers.publishNotReadyAddresses, true, 'nodes find each other before they are ready');
  const pod = set.template.spec;
  const [container] = pod.containers;
  const labels = set.template.metadata.labels;
  for (const selector of [
    ...[set.selector.matchLabels, peers.selector, one('Service', 'dcache').spec.selector],
    one('PodDisruptionBudget', 'dcache').spec.selector.matchLabels,
  ])
    assert.deepEqual(selector, labels);
  const replicas = set.replicas as number;
  assert.ok(replicas % 2 === 1 && replicas >= 3);
  assert.equal(set.podManagementPolicy, 'Parallel', 'after all went, the first is not ready before a second is there');
  assert.ok(one('PodDisruptionBudget', 'dcache').spec.maxUnavailable <= (replicas - 1) / 2, 'a quorum stays');
  assert.ok(pod.terminationGracePeriodSeconds > 15, 'longer than a node may take to stop');
  assert.equal(pod.enableServiceLinks, false);
  assert.equal(pod.securityContext.runAsNonRoot, true);
  assert.equal(container.securityContext.readOnlyRootFilesystem, true);
  const volumes = [...pod.volumes, ...set.volumeClaimTemplates.map((claim: Manifest) => claim.metadata)];
  for (const mount of container.volumeMounts)
    assert.ok(
      volumes.some((volume) => volume.name === mount.name),
      mount.name,
    );

  const ports = new Map<string, number>(
    container.ports.map((port: { name: string; containerPort: number }) => [port.name, port.containerPort]),
  );
  for (const probe of ['startupProbe', 'livenessProbe', 'readinessProbe'])
    assert.ok(ports.has(container[probe].httpGet.port), probe);
  assert.equal(container.livenessProbe.httpGet.path, '/-/live');
  assert.equal(container.readinessProbe.httpGet.path, '/-/ready');

  const script = container.args[0] as string;
  checkFlags(script, serverFlags, 'the StatefulSet');
  for (const variable of container.env as { name: string }[])
    if (variable.name.startsWith('DCACHE_'))
      assert.ok(serverFlags.has(`--${variable.name.slice(7).toLowerCase().replaceAll('_', '-')}`), variable.name);
  assert.match(script, new RegExp(`--join ${set.serviceName}:${ports.get('serf')}`));
  assert.match(script, new RegExp(`--rpc-port ${ports.get('rpc')}`));
  assert.match(script, new RegExp(`--serf-addr "\\$any:${ports.get('serf')}"`));
  const mounted = container.volumeMounts.map((mount: { mountPath: string }) => mount.mountPath) as string[];
  for (const [, path] of script.matchAll(/(?:--data-dir|-file) (\/\S+)/g))
    assert.ok(
      mounted.some((mount) => path!.startsWith(mount)),
      `${path} is on no volume`,
    );

  // dcache accepts the command lines that the shell script creates for the first pod and for others.
  const folder = temporaryDirectory('dcache-deploy-');
  writeFileSync(join(folder, 'dcache'), `#!/bin/sh\nexec '${process.execPath}' '${dcacheBin}' config "$@"\n`, {
    mode: 0o755,
  });
  const tokens = join(folder, 'tokens');
  writeFileSync(tokens, 'a-token-of-16-letters\n');
  // Only the path of the tokens differs from the pod.
  const here = script.replace('/etc/dcache/tokens', tokens);
  const key = Buffer.alloc(32, 's').toString('base64');
  for (const [name, address, bound] of [
    ['dcache-0', '10.1.2.3', '0.0.0.0:9000'],
    ['dcache-1', '10.1.2.4', '0.0.0.0:9000'],
    ['dcache-10', 'fd00::7', '[::]:9000'],
  ] as const) {
    const env = {
      PATH: `${folder}:${process.env['PATH']}`,
      POD_NAME: name,
      POD_IP: address,
      DCACHE_ENCRYPT: key,
    };
    const [shell, ...options] = container.command as string[];
    const { status, stdout, stderr } = spawnSync(shell!, [...options, here], { env, encoding: 'utf8' });
    assert.equal(status, 0, stderr);
    assert.match(stdout, /^bootstrap-expect = 3 /m);
    assert.match(stdout, new RegExp(`^id = ${name} `, 'm'));
    assert.ok(
      `\n${stdout}`.includes(`\nadvertise = ${address} `) && `\n${stdout}`.includes(`\nserf-addr = ${bound} `),
      stdout,
    );
    assert.match(stdout, /^in-memory = false /m);
    assert.match(stdout, /^resp = true /m);
    assert.ok(!stdout.includes(key), 'a secret is not printed');
  }
});

test('the nodes of the Compose file have valid settings and know each other', () => {
  const { services, configs } = parseAllDocuments(read('deploy/compose/compose.yaml'), { merge: true })[0]!.toJS() as {
    services: Record<string, { command: string; image: string; ports: string[]; volumes: string[] }>;
    configs: { settings: { content: string } };
  };
  const folder = temporaryDirectory('dcache-compose-');
  writeFileSync(join(folder, 'tokens'), 'a-token-of-16-letters\n');
  const settings = join(folder, 'dcache.toml');
  writeFileSync(settings, configs.settings.content.replace('/etc/dcache/tokens', join(folder, 'tokens')));
  const names = Object.keys(services);
  assert.equal(names.length, 3);
  for (const [name, { command, image }] of Object.entries(services)) {
    assert.equal(image, `dcache:${JSON.parse(read('package.json')).version}`);
    const args = command.replace('/etc/dcache/dcache.toml', settings).split(' ');
    const out = execFileSync(process.execPath, [dcacheBin, 'config', ...args], { encoding: 'utf8' });
    assert.match(out, new RegExp(`^id = ${name} `, 'm'));
    assert.match(out, /^resp = true /m);
    const others = names.filter((other) => other !== name).map((other) => `${other}:9000`);
    assert.match(out, new RegExp(`^join = ${others.join(',')} `, 'm'));
  }
});

const hasSystemd = spawnSync('systemd-analyze', ['--version']).status === 0;

test('systemd accepts the unit file', {
  skip: hasSystemd ? false : 'systemd-analyze is not on the PATH',
}, () => {
  const folder = temporaryDirectory('dcache-unit-');
  // dcache is not installed on this machine, so the unit starts another program. The rest is unchanged.
  const unit = read('deploy/systemd/dcache.service').replace('=/usr/local/bin/dcache', '=/bin/true');
  writeFileSync(join(folder, 'dcache.service'), unit);
  cpSync(join(root, 'deploy/systemd/tls.conf'), join(folder, 'dcache.service.d/tls.conf'));
  const { status, stderr } = spawnSync('systemd-analyze', ['verify', join(folder, 'dcache.service')], {
    encoding: 'utf8',
  });
  assert.deepEqual([status, stderr], [0, '']);
});

test('dcache accepts the command line and the configuration file of the systemd unit', async () => {
  const unit = read('deploy/systemd/dcache.service').replace(/\\\n/g, ' ');
  const start = /^ExecStart=(.*)$/m.exec(unit)![1]!;
  checkFlags(start, new Set([...serverFlags, '--conf']), 'the unit');
  assert.ok(Number(/^TimeoutStopSec=(\d+)$/m.exec(unit)![1]) > 15, 'longer than a node may take to stop');
  assert.match(unit, /^After=.*\btime-sync\.target\b/m);
  assert.match(unit, /^User=dcache$|^DynamicUser=yes$/m);
  const state = /^StateDirectory=(.*)$/m.exec(unit)![1]!;
  assert.match(unit, new RegExp(`--data-dir /var/lib/${state}\\b`));

  // dcache accepts the command line that systemd creates. Files that only root may read are passed as credentials.
  const folder = temporaryDirectory('dcache-unit-');
  const copies = new Set([...unit.matchAll(/^LoadCredential=(\w+):\/etc\/dcache\//gm)].map(([, name]) => name!));
  for (const name of copies) writeFileSync(join(folder, name), 'Zc8q1rX0nT5yQ2wE\n');
  const config = join(root, 'deploy/systemd/dcache.toml');
  const [, ...args] = start
    .replace(/\$\{CREDENTIALS_DIRECTORY\}/g, folder)
    .replace('/etc/dcache/dcache.toml', config)
    .split(/ +/);
  const { code, stdout, stderr } = await run(process.execPath, [dcacheBin, 'config', ...args]);
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^bootstrap-expect = 3 +# file /m);
  assert.match(stdout, /^resp = true /m);
  const files = [...stdout.matchAll(/^(\S+)-file = (.*?) +# (?:file|flag)/gm)].filter(
    ([, name]) => !name!.endsWith('-ca'),
  );
  assert.ok(files.length > 0);
  for (const [, name, path] of files)
    assert.ok(
      path!.startsWith(`${folder}/`) && copies.has(path!.slice(folder.length + 1)),
      `${name}: ${path} is of root alone, and the unit runs as another`,
    );
});

test('dcache config prints exactly what the manual shows', () => {
  const blocks = [...read('docs/configuration.md').matchAll(/^\$ (.*dcache config.*)\n([^$`]*)/gm)];
  assert.ok(blocks.length > 0, 'the sample is found');
  for (const [, command, shown] of blocks) {
    const line = command!.replace('dcache', `'${process.execPath}' '${dcacheBin}'`);
    const { stdout, stderr } = spawnSync('sh', ['-c', line], { encoding: 'utf8' });
    assert.deepEqual([stdout, stderr], [shown, '']);
  }
});

test('all command lines in the documentation have valid flags', () => {
  const manual = ['docs', 'docs/runbooks'].flatMap((directory) =>
    readdirSync(join(root, directory)).map((name) => `${directory}/${name}`),
  );
  for (const path of ['README.md', 'packages/client/README.md', ...manual.filter((name) => name.endsWith('.md'))]) {
    const text = read(path).replace(/\\\n/g, ' ');
    const lines = [...text.matchAll(/^(?: *[$#] | *)(?:npx |exec )?(dcache(?:-client)?) (.*)$/gm)];
    const inline = [...text.matchAll(/`(dcache(?:-client)?) (-?[a-z][^`\n]*)`/g)];
    for (const [, program, rest] of [...lines, ...inline]) {
      const given = rest!.split(/ [#&|<>] ?| -- /)[0]!;
      const flags =
        program !== 'dcache' ? clientFlags : /^(run|dev|certificate)\b/.test(given) ? allFlags : serverFlags;
      for (const [flag] of given.matchAll(/(?<![\w-])--[a-z][a-z-]*/g))
        assert.ok(flags.has(flag), `${path}: ${program} does not take ${flag}`);
    }
    // These pages also mention flags of Node.js, npm, Helm, Docker or the benchmarks.
    if (/\/(embedded|helm|installing|performance|run)\.md$/.test(path)) continue;
    for (const [, flag] of text.matchAll(/`(--[a-z][a-z-]*[a-z])(?![a-z-])/g))
      assert.ok(allFlags.has(flag!) || clientFlags.has(flag!), `${path} names ${flag}, which nothing takes`);
    assert.ok(path !== 'docs/runbooks/upgrade.md' || lines.length + inline.length > 3, 'the commands are found');
  }
});

test('repeating a step of a runbook overwrites no snapshot', () => {
  const commands = readdirSync(join(root, 'docs/runbooks')).flatMap(
    (name) => read(`docs/runbooks/${name}`).match(/snapshot-save [^`\n]*\.dcache/g) ?? [],
  );
  assert.ok(commands.length > 5);
  for (const command of commands) assert.match(command, /\$\(date \+%Y%m%d-%H%M%S\)/);
});

test('the runbooks that run on Kubernetes keep no snapshot inside a pod', () => {
  for (const name of ['upgrade', 'lost-quorum']) {
    const commands = read(`docs/runbooks/${name}.md`).match(/snapshot-(save|restore) [^`\n]*/g) ?? [];
    assert.ok(commands.length > 1, name);
    for (const command of commands) assert.match(command, / - [<>] /, name);
  }
});
