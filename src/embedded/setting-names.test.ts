import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { withSettingNames } from '#base';
import { normalizeArguments, settings } from '#server/embedding/command-line';
import { embedRedis } from './embed-redis.ts';
import { resolveOptions } from './resolved-options.ts';
import { flags } from './run/flags.ts';
import { settingNamesOf } from './setting-names.ts';

const root = new URL('../../', import.meta.url);
const read = (path: string): string => readFileSync(new URL(path, root), 'utf8');
const filesIn = (directory: string): string[] =>
  readdirSync(new URL(directory, root), { recursive: true }).map((name) =>
    `${directory}/${name}`.replaceAll('\\', '/'),
  );
const matches = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map((match) => match[1]!);
const flagsIn = (text: string): string[] => matches(text, /(?<![\w-])--([a-z][a-z-]+)/g);

const isOfServer = (id: string): boolean => settings.some(({ name, alias }) => id === name || id === alias);
const isOfEmbedded = (id: string): boolean => settingNamesOf('embedRedis')(id) !== undefined;
const isOfRun = (id: string): boolean => flags.some(({ name }) => name === id) || id === 'help';

/** The command line of the server, and checks of settings that only a server has. */
const serverFiles =
  /src\/server\/(node\/(cli|engine|solo)|cluster\/peers\/unproven|config\/(security|settings\/(table|command|effective|thread|config|options)))/;
/** Only embedded nodes run this code. */
const embeddedFiles = /\/embedded\/|api\/(client-tls|plain-clients)/;
/** Messages mention these flags only if they have a value that no embedded node has. */
const serverModes =
  /^(engine|standalone|first-start-file|voters?|lost-majority|resp|slow-request|io-threads|auth-token-file|.*-tls-.*)$/;

test('each setting that a message names exists at every entry point that shows the message', () => {
  const files = ['backup', 'protocol', 'redis', 'state', 'server', 'embedded']
    .flatMap((name) => filesIn(`src/${name}`))
    .filter((file) => /(?<!\.test)\.ts$/.test(file) && !file.includes('/test/'));
  const faults = files.flatMap((file) => {
    const code = read(file).replace(/^\s*(\/\/|\/?\*).*/gm, '');
    const named = matches(code, /settingName\('([^']+)'\)/g);
    const optional = matches(code, /settingAdvice\(\s*'([^']+)'/g);
    const literal = serverFiles.test(file) ? [] : flagsIn(code).filter((id) => isOfServer(id) && !serverModes.test(id));
    return [
      ...named.filter((id) => !isOfEmbedded(id)).map((id) => `embedded nodes lack ${id}; use settingAdvice`),
      ...optional.filter((id) => !isOfServer(id) && !isOfEmbedded(id)).map((id) => `${id} is not a setting`),
      ...named.filter((id) => !embeddedFiles.test(file) && !isOfServer(id)).map((id) => `servers lack ${id}`),
      ...literal
        .filter((id) => !(file.includes('/run/') && isOfRun(id)))
        .map((id) => `--${id} is not its name everywhere; use settingName or settingAdvice`),
    ].map((fault) => `${file}: ${fault}`);
  });
  assert.deepEqual(faults, []);
});

test('each flag that the manual gives to dcache run exists', () => {
  const pages = ['README.md', ...filesIn('docs').filter((file) => file.endsWith('.md'))];
  const given = pages
    .flatMap((page) => matches(read(page), /dcache run((?: --[a-z]\S*(?: [^-\s]\S*)?)+)/g))
    .flatMap(flagsIn);
  assert.ok(given.includes('data-dir'));
  assert.deepEqual(
    given.filter((id) => !isOfRun(id)),
    [],
  );
});

test('each flag that a runbook recommends exists, and embedded nodes can follow the runbook for a failed entry', () => {
  const recommended = (page: string): string[] => matches(read(page), /`--([a-z][a-z-]+)/g);
  const client = filesIn('src/client').filter((file) => /\/command-\w+\.ts$/.test(file));
  const ofClient = new Set(client.map(read).flatMap(flagsIn));
  for (const page of filesIn('docs/runbooks'))
    for (const id of recommended(page)) assert.ok(isOfServer(id) || isOfRun(id) || ofClient.has(id), `${page}: ${id}`);
  for (const id of flagsIn(read('docs/runbooks/failed-entry.md'))) assert.ok(isOfRun(id) || ofClient.has(id), id);
});

test('an error names the settings of its entry point, and leaves the values of the user unchanged', () => {
  for (const [entryPoint, message] of [
    ['embedRedis', /^host is .maxBytes.*set a secret, which/],
    ['dcache run', /^--host is .maxBytes.*DCACHE_SECRET/],
  ] as const) {
    const resolve = (): unknown => resolveOptions({ host: 'maxBytes' }, false, entryPoint);
    assert.throws(() => withSettingNames(settingNamesOf(entryPoint), resolve), { message });
  }
});

test('the server accepts the names of dcache run', () => {
  assert.equal(
    normalizeArguments(['--listen=a:1', '--peers', '--expect', '--port', '--stream-port']).join(' '),
    '--serf-addr=a:1 --join --bootstrap-expect --redis-port --rpc-port',
  );
});

test('embedRedis rejects an unknown option, and options that are not an object', async () => {
  const start = (options: unknown) => embedRedis(options as never).then((redis) => redis.stop());
  await assert.rejects(start({ datadir: './data' }), { code: 'bad-argument', message: /did you mean dataDir\?/ });
  for (const options of ['./data', 6379, null]) await assert.rejects(start(options), /must be an object/);
});
