import { showCallers, showSlowest } from './activity.js';
import { Chart } from './chart.js';
import { Clients } from './clients.js';
import { Console } from './console.js';
import { byId, element, setText } from './dom.js';
import { showErrors } from './errors.js';
import { bytes, count, counted, duration, percent, short, shown, span } from './format.js';
import { History } from './history.js';
import { showKeyGroups } from './key-groups.js';
import { KeySearch } from './keys.js';
import { showMembers, warningsOf } from './members.js';
import { PlainKeys } from './plain-keys.js';
import { recentLossAgeMs, showQuorum } from './quorum.js';
import { Redis } from './redis.js';
import { RedisKeys } from './redis-keys.js';
import { askForToken, fetchFromNode, hasToken, onToken, showUser } from './session.js';

const minuteMs = 60_000;
/** The time ranges of the charts. A node that has just started uses a shorter range. */
const spans = {
  recent: [minuteMs, 2 * minuteMs, 5 * minuteMs],
  hour: [5 * minuteMs, 15 * minuteMs, 60 * minuteMs],
};
const intervalMs = 1_000;
const opsChart = new Chart(byId('ops-chart'), {
  series: [
    { name: 'reads', className: 'read' },
    { name: 'writes', className: 'write' },
  ],
  format: short,
});
const ratioChart = new Chart(byId('ratio-chart'), {
  series: [{ name: 'hits', className: 'hit' }],
  format: percent,
  max: 1,
});

const history = new History();
let spansMs = spans.recent;
/** The page waits for the user to enter a token. Until then, further requests would only be rejected. */
let isLocked = false;

/** Adds a response to the charts, after the samples from before the page was opened. */
async function addSample({ status, totals, monotonicMs }) {
  const atMs = performance.now();
  const now = { ...totals, monotonicMs, id: status.raftId };
  if (history.needsSamples(now)) {
    const response = await fetchFromNode('/-/history');
    history.load(response.ok ? (await response.json()).samples : [], now, atMs);
  }
  history.add(now, atMs);
  return atMs;
}

function render(overview, atMs) {
  const { status } = overview;
  document.title = `${status.id} · dcache`;
  setText('node', status.id);
  setText('cluster', status.cluster ? `cluster ${status.cluster.slice(0, 8)}` : '');
  showState(overview);
  showTiles(overview, atMs);
  showCharts(atMs);
  showMembers(overview);
  showQuorum(overview);
  showMemory(overview);
  showMemoryHint(overview);
  showBackup(overview);
  showSlowest(overview);
  showCallers(overview);
  const hasSignedIn = byId('login').contains(document.activeElement);
  showUser(overview.token);
  showErrors(byId('errors'), overview.errorKinds);
  openTools(overview);
  clients?.setMembers(overview);
  setText('entries', short(status.entries));
  byId('main').hidden = false;
  byId('main').classList.remove('stale');
  if (hasSignedIn) byId('sections').firstElementChild.focus();
}

function showCharts(atMs) {
  const { points } = history;
  opsChart.show(points, atMs, spansMs);
  const ratios = points.map(({ atMs, hits, reads }) => ({ atMs, values: [reads > 0 ? hits / reads : null] }));
  ratioChart.show(ratios, atMs, spansMs);
}

function showState(overview) {
  const { status, members, backup } = overview;
  const failed = members.filter(({ gossip }) => gossip !== 'alive').length;
  const full = members.filter(({ problem }) => problem === 'disk full').length;
  const lost = status.faultTolerance?.lostNodes.length ?? 0;
  const { outage, isOutOfSpace } = status.faultTolerance ?? {};
  const warnings = warningsOf(status);
  if (backup?.isHandedOver) setStatus('bad', 'Handed over');
  else if (!status.leader) setStatus('bad', 'No leader');
  else if (outage) setStatus('bad', isOutOfSpace ? 'Out of disk space' : 'Writes unavailable');
  else if (!status.isReady) setStatus('warn', warnings.length > 0 ? 'Not ready' : 'Catching up');
  else if (warnings.some((text) => text.startsWith('the cache is full'))) setStatus('bad', 'Memory is full');
  else if (full > 0) setStatus('warn', full === 1 ? '1 disk is full' : `${full} disks are full`);
  else if (failed > 0) setStatus('warn', `${failed} of ${members.length} not alive`);
  else if (lost > 0) setStatus('warn', `${counted(lost, 'node')} lost`);
  else if (backup?.error) setStatus('warn', 'Backup failing');
  else if (recentLossAgeMs(overview) !== undefined)
    setStatus('warn', overview.recovery.last.cause === 'reset' ? 'Restarted empty' : 'Writes may be missing');
  else if (warnings.length > 0) setStatus('warn', counted(warnings.length, 'warning'));
  else setStatus('good', 'Healthy');
}

function setStatus(state, text) {
  byId('state').dataset.state = state;
  setText('state', text);
}

/** The hit ratio of the last minute, or since the node started if there were no reads. */
function showRatio({ hits, misses }, atMs) {
  const reads = history.sum('reads', atMs);
  const [share, note] =
    reads > 0
      ? [history.sum('hits', atMs) / reads, 'last minute']
      : hits + misses > 0
        ? [hits / (hits + misses), 'since the node started']
        : [undefined, 'no reads yet'];
  setText('ratio', share === undefined ? '–' : percent(share));
  setText('ratio-note', note);
}

function showTiles({ status, store, errors, hits, misses }, atMs) {
  const latest = history.points.at(-1);
  const done = history.sum('done', atMs);
  setText('ops', latest ? short(latest.values[0] + latest.values[1]) : '–');
  showRatio({ hits, misses }, atMs);
  const [mean, unit] = done > 0 ? duration((history.sum('seconds', atMs) / done) * 1_000) : ['–', ''];
  setText('latency', mean);
  setText('latency-unit', unit);
  setText('entries-note', store.evictions > 0 ? `${short(store.evictions)} evicted` : '');
  setText('applied', count(status.appliedIndex));
  setText('applied-note', `term ${count(status.term)}`);
  setText('errors-link', counted(errors, 'error'));
  byId('errors-link').hidden = errors === 0;
}

function showMemory({ store, memory, uptimeSeconds, connections, version }) {
  setText('process', `up ${span(uptimeSeconds)} · ${counted(connections, 'connection')} · ${version}`);
  const rows = [
    ['Entries', `${bytes(store.liveBytes)} of ${bytes(store.maxBytes)}`, store.liveBytes / store.maxBytes],
    ['Allocated for entries', bytes(store.allocatedBytes), store.allocatedBytes / memory.rssBytes],
    ['JavaScript heap', bytes(memory.heapBytes), memory.heapBytes / memory.rssBytes],
    ['Process', bytes(memory.rssBytes), undefined],
    ['Evicted', counted(store.evictions, 'entry', 'entries'), undefined],
    ['Expired', counted(store.expirations, 'entry', 'entries'), undefined],
  ];
  byId('memory').replaceChildren(
    ...rows.map(([name, text, share]) => {
      const row = element('div');
      row.append(element('dt', '', name), element('dd', '', text));
      if (share === undefined) return row;
      const track = element('span', 'track');
      const fill = element('span', 'fill');
      fill.style.width = `${Math.min(100, share * 100)}%`;
      track.append(fill);
      row.append(track);
      return row;
    }),
  );
}

/** Shows a hint if at least one read in a hundred has missed a recently evicted key. */
function showMemoryHint({ store: { evictedMisses }, hits, misses }) {
  const share = Math.min(1, evictedMisses / Math.max(1, hits + misses));
  byId('memory-hint').hidden = !(share >= 0.01);
  setText(
    'memory-hint',
    `More memory would help: since this node started, ${percent(share)} of its reads were misses on recently evicted keys.`,
  );
}

function describeBackup({ ageMs, savedAtMs, error, isHandedOver }) {
  if (isHandedOver) return 'another cluster has taken over';
  if (ageMs === undefined) return "see the leader's web UI for the backup lag";
  const last = savedAtMs ? ` · last backup ${new Date(savedAtMs).toLocaleString()}` : '';
  if (ageMs > 0) return `missing the last ${span(Math.ceil(ageMs / 1_000))} of writes${last}`;
  return `${error ? 'the backup is failing' : 'all writes are backed up'}${last}`;
}

function showBackup({ backup }) {
  byId('backup').hidden = !backup;
  if (!backup) return;
  const { error } = backup;
  setText('backup-age', describeBackup(backup));
  byId('backup-error').hidden = !error;
  setText('backup-error', error ?? '');
}

async function poll() {
  const response = await fetchFromNode('/-/overview');
  const needsToken = response.status === 401 || response.status === 403;
  isLocked = needsToken;
  if (needsToken) {
    setStatus('warn', hasToken() ? 'Token rejected' : 'Locked');
    askForToken(`The node replied: ${(await response.text()).trim()}`);
    // Reloading removes everything that the previous token has shown.
    if (hasTools) location.reload();
    byId('main').hidden = true;
    return;
  }
  if (!response.ok) throw new Error(`the node returned status ${response.status}`);
  const overview = await response.json();
  render(overview, await addSample(overview));
  byId('notice').hidden = true;
}

/** The current request. A concurrent one would send a wrong token twice. */
let pendingPoll;

function pollOnce() {
  pendingPoll ??= poll().finally(() => {
    pendingPoll = undefined;
  });
  return pendingPoll;
}

async function step() {
  try {
    if (!document.hidden && !isLocked) await pollOnce();
  } catch (error) {
    console.debug(error);
    setStatus('bad', 'No response');
    byId('main').classList.add('stale');
    byId('notice').hidden = false;
    setText('notice', 'This node is not responding. Showing the last known data, and retrying every second.');
  }
  setTimeout(step, intervalMs);
}

for (const button of byId('spans').children)
  button.addEventListener('click', () => {
    spansMs = spans[button.value];
    for (const sibling of byId('spans').children) sibling.setAttribute('aria-pressed', sibling === button);
    showCharts(performance.now());
  });

let hasTools = false;
let clients;
/** Scrolls to what the user has asked for. Set until they scroll or click elsewhere. */
let scrollToTarget;

/** The sections above the target load their content when they become visible, which would push it off the screen. */
function keepSectionInView() {
  new ResizeObserver(() => scrollToTarget?.()).observe(byId('main'));
  for (const type of ['wheel', 'pointerdown', 'keydown'])
    addEventListener(type, () => {
      scrollToTarget = undefined;
    });
  // A reply makes the console's log grow above the input.
  byId('console').addEventListener('submit', ({ target }) => {
    scrollToTarget = () => target.scrollIntoView({ block: 'nearest' });
  });
}

/** The sections are hidden while the page loads, so the browser cannot scroll to the URL fragment by itself. */
function goTo(fragment) {
  const section = /^#(prefixes|keys|clients|console)$/.test(fragment) ? byId(fragment.slice(1)) : undefined;
  scrollToTarget = () => section?.scrollIntoView();
  scrollToTarget();
  section?.querySelector('input')?.focus({ preventScroll: true });
}

for (const link of byId('sections').children) link.addEventListener('click', () => setTimeout(goTo, 0, link.hash));

/** The first response shows whether the page can send Redis commands. Without them, it lists keys by plain HTTP. */
function openTools({ servesRedis }) {
  if (hasTools) return;
  hasTools = true;
  byId('sections').hidden = false;
  setTimeout(goTo, 0, location.hash);
  keepSectionInView();
  // Without a token, the node accepts commands only from a page opened by IP address, to prevent DNS rebinding.
  const isTrusted = hasToken() || /^(localhost|[\d.]+|\[.*\])$/.test(location.hostname);
  if (!servesRedis || !isTrusted) {
    const remedy = servesRedis ? 'open the web UI by an IP address, or use tokens' : 'start the node with --resp';
    setText('plain', `For databases, tables, clients and a console, ${remedy}.`);
    openKeys(new PlainKeys(fetchFromNode));
    return;
  }
  for (const id of ['database', 'type', 'clients', 'console', 'clients-link', 'console-link']) byId(id).hidden = false;
  const redis = new Redis(fetchFromNode, byId('database'));
  openKeys(new RedisKeys(redis, byId('type')), redis);
  clients = new Clients(byId('clients'), redis);
  new Console(byId('console'), redis);
}

function openKeys(source, redis) {
  const search = new KeySearch(byId('keys'), source);
  const refreshGroups = showKeyGroups(byId('prefixes'), fetchFromNode, ({ database, prefix }) => {
    byId('type').value = '';
    byId('pattern').value = shown(prefix);
    if (redis && redis.database !== database) redis.select(database);
    search.begin(prefix, true);
    goTo('#keys');
  });
  // A command in the console may have changed any key.
  redis?.addEventListener('command', () => {
    refreshGroups();
    search.refresh();
  });
}

onToken(() => {
  // Set before the request, so that later ones use the token even if this one fails.
  isLocked = false;
  // A pending request uses no token or the previous one.
  const before = pendingPoll?.catch(() => {}) ?? Promise.resolve();
  void before.then(pollOnce).catch(() => {});
});

await step();
