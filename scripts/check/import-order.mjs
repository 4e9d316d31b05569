// The order in which the parts of a package build on each other. Tests and the entry points may import all parts.
import { readdirSync } from 'node:fs';
import { posix, sep } from 'node:path';

/**
 * For each package, its directories and some single files. Each may import only from those before it. A file belongs to the
 * longest entry that contains it. `.` stands for the other files directly in the package, which come last unless it is listed.
 */
const orders = {
  base: '. host bytes time settings command-line clients values files',
  bcache: `core/record core/memory core/deletions core/store core/replication errors.ts arguments time value eviction replica
    events/foreign.ts bus events net locks fill/options.ts tier/breaker.ts tier/time-limit.ts tier/swap.ts tier/store.ts options.ts
    node/network.ts node/host.ts fill/retries.ts fill/lease.ts fill/lease-coordinator.ts fill/fill-leases.ts tier fill update saved node api rate-limit . adapters`,
  client: `errors options connection calls near order . output redis command-line import/report import/time import/target import/comparison
    import/source import/copy import/files import/follow import/export import cli`,
  raft: 'core errors.ts histogram.ts state-machine.ts log wire net disk snapshot read write members options.ts loop',
  redis: 'node syntax shared command execution types rdb scripts admin connection rest',
  server: 'version.ts config log cluster serving replica capacity backup observe api node',
  store: `errors.ts types.ts hashing memory sharing options.ts records expiry eviction collection large keyspace snapshot`,
};

function orderOf(name) {
  const order = orders[name]?.split(/\s+/) ?? [];
  return order.includes('.') ? order : [...order, '.'];
}

/** Returns the entry of the order to which a file belongs, or undefined if its directory has none. */
function partOf(order, file) {
  for (let path = file; path !== '.'; path = posix.dirname(path)) if (order.includes(path)) return path;
  return file.includes('/') ? undefined : '.';
}

/** Says why a file must not import a relative path. Undefined if it may. */
export function againstOrder(name, file, target) {
  const importer = file.replaceAll(sep, '/');
  const imported = posix.join(posix.dirname(importer), target);
  if (importer.startsWith('core/') && !imported.startsWith('core/'))
    return 'a core is pure, and may import only its own files and #base';
  if (orders[name] === undefined || importer === 'index.ts' || importer === 'simulation.ts') return undefined;
  const order = orderOf(name);
  const [from, to] = [partOf(order, importer), partOf(order, imported)];
  if (from === undefined || order.indexOf(to) <= order.indexOf(from)) return undefined;
  return `${from} may import only from the parts before it in: ${order.join(', ')}`;
}

/** Returns a message for each directory with sources that the order of its package lacks. */
export function unorderedDirectories(name, source) {
  if (orders[name] === undefined) return [];
  const order = orderOf(name);
  const files = readdirSync(source, { recursive: true }).map((file) => String(file).replaceAll(sep, '/'));
  const unordered = files.filter(
    (file) => /^(?!test\/).*(?<!\.test)\.ts$/.test(file) && partOf(order, file) === undefined,
  );
  return [...new Set(unordered.map(posix.dirname))].map(
    (directory) =>
      `src/${name}/${directory} has no place in the order of imports: add it to scripts/check/import-order.mjs`,
  );
}
