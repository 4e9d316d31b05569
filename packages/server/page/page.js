import { Chart } from './chart.js';
import { Clients } from './clients.js';
import { Console } from './console.js';
import { element } from './dom.js';
import { showErrors } from './errors.js';
import { bytes, count, counted, duration, percent, short, shown, span } from './format.js';
import { History } from './history.js';
import { showKeyGroups } from './key-groups.js';
import { KeySearch } from './keys.js';
import { PlainKeys } from './plain-keys.js';
import { Redis } from './redis.js';
import { RedisKeys } from './redis-keys.js';

const minuteMs = 60_000;
/** The spans of the charts. A node that has just started fills a shorter one. */
const spans = {
  recent: [minuteMs, 2 * minuteMs, 5 * minuteMs],
  hour: [5 * minuteMs, 15 * minuteMs, 60 * minuteMs],
};
const intervalMs = 1_000;
/** Time limit for an answer. After that, the page shows that the node does not answer. */
const patienceMs = 4_000;
const tokenName = 'dcache-token';
/** An application serves the page, so the browser probably cannot reach the addresses of the members. */
const isMounted = new URL('.', import.meta.url).pathname !== '/-/';

const by = (id) => document.getElementById(id);
const say = (id, text) => {
  if (by(id).textContent !== text) by(id).textContent = text;
};

const opsChart = new Chart(by('ops-chart'), {
  series: [
    { name: 'reads', className: 'read' },
    { name: 'writes', className: 'write' },
  ],
  format: short,
});
const ratioChart = new Chart(by('ratio-chart'), {
  series: [{ name: 'hits', className: 'hit' }],
  format: percent,
  max: 1,
});

const history = new History();
let spansMs = spans.recent;
/** The page waits for the user to enter a token. Until then, further requests would only be refused. */
let isLocked = false;

/** Adds an answer to the charts, after the samples from before the page was opened. */
async function take({ status, totals, monotonicMs }) {
  const atMs = performance.now();
  const now = { ...totals, monotonicMs, id: status.raftId };
  if (history.needsSamples(now)) {
    const response = await ask('/-/history');
    history.load(response.ok ? (await response.json()).samples : [], now, atMs);
  }
  history.add(now, atMs);
  return atMs;
}

function render(overview, atMs) {
  const { status, store } = overview;
  document.title = `${status.id} · dcache`;
  say('node', status.id);
  say('cluster', status.cluster ? `cluster ${status.cluster.slice(0, 8)}` : '');
  showState(overview);
  showTiles(overview, atMs);
  showCharts(atMs);
  showMembers(overview);
  showMemory(overview);
  showMemoryHint(overview);
  showBackup(overview);
  showSlowest(overview.slowest);
  showErrors(by('errors'), overview.errorKinds);
  openTools(overview);
  say('entries', short(store.entries));
  by('main').hidden = false;
  by('main').classList.remove('stale');
}

function showCharts(atMs) {
  const { points } = history;
  opsChart.show(points, atMs, spansMs);
  const ratios = points.map(({ atMs, hits, reads }) => ({ atMs, values: [reads > 0 ? hits / reads : null] }));
  ratioChart.show(ratios, atMs, spansMs);
}

function showState({ status, members, backup }) {
  const failed = members.filter(({ gossip }) => gossip !== 'alive').length;
  const full = members.filter(({ problem }) => problem === 'disk full').length;
  const lost = status.faultTolerance?.lostNodes.length ?? 0;
  const { warnings = [], outage, isOutOfSpace } = status.faultTolerance ?? {};
  if (backup?.isHandedOver) tell('bad', 'Handed over');
  else if (!status.leader) tell('bad', 'No leader');
  else if (outage) tell('bad', isOutOfSpace ? 'Out of disk space' : 'Writes unavailable');
  else if (!status.isReady) tell('warn', warnings.length > 0 ? 'Not ready' : 'Catching up');
  else if (full > 0) tell('warn', full === 1 ? '1 disk is full' : `${full} disks are full`);
  else if (failed > 0) tell('warn', `${failed} of ${members.length} not alive`);
  else if (lost > 0) tell('warn', `${counted(lost, 'node')} lost`);
  else if (backup?.error) tell('warn', 'Backup failing');
  else if (warnings.length > 0) tell('warn', counted(warnings.length, 'warning'));
  else tell('good', 'Healthy');
}

function tell(state, text) {
  by('state').dataset.state = state;
  say('state', text);
}

/** The hit ratio of the last minute, or that since the node started if there were no reads. */
function showRatio({ hits, misses }, atMs) {
  const reads = history.sum('reads', atMs);
  const [share, note] =
    reads > 0
      ? [history.sum('hits', atMs) / reads, 'last minute']
      : hits + misses > 0
        ? [hits / (hits + misses), 'since the node started']
        : [undefined, 'no reads yet'];
  say('ratio', share === undefined ? '–' : percent(share));
  say('ratio-note', note);
}

function showTiles({ status, store, errors, hits, misses }, atMs) {
  const latest = history.points.at(-1);
  const done = history.sum('done', atMs);
  say('ops', latest ? short(latest.values[0] + latest.values[1]) : '–');
  showRatio({ hits, misses }, atMs);
  const [mean, unit] = done > 0 ? duration((history.sum('seconds', atMs) / done) * 1_000) : ['–', ''];
  say('latency', mean);
  say('latency-unit', unit);
  say('entries-note', store.evictions > 0 ? `${short(store.evictions)} evicted` : '');
  say('applied', count(status.appliedIndex));
  say('applied-note', `term ${count(status.term)}`);
  say('errors-link', counted(errors, 'error'));
  by('errors-link').hidden = errors === 0;
}

const isVoter = ({ voteStatus }) => voteStatus === 'Voter';

const gossipState = { alive: 'good', leaving: 'warn', left: 'warn', failed: 'bad' };

const noLeaderAdvice =
  'A majority of the voters must be running and able to reach each other. Start the missing nodes with their data. If they are permanently lost, ' +
  'follow docs/runbooks/lost-quorum.md. If this node has not joined yet, its log explains why.';

function showMembers({ members, status, backup }) {
  say('leader', status.leader ? `${counted(members.length, 'member')}, led by ${status.leader}` : 'no leader is known');
  by('members').replaceChildren(
    ...members.map((member) => {
      const { id, rpcAddr, isLeader, isSelf, gossip, lagEntries, problem } = member;
      const item = element('li');
      const name = element('span', 'name');
      if (isSelf) name.append(id, element('span', 'self', '  this node'));
      else if (isMounted) name.append(id);
      else {
        const link = element('a', '', id);
        link.href = `${location.protocol}//${rpcAddr}/-/`;
        name.append(link);
      }
      const role = isLeader ? 'Leader' : isVoter(member) ? 'Follower' : 'Learner';
      item.append(stateDot(gossip, problem), name, element('span', `role ${role.toLowerCase()}`, role));
      const address = element('span', 'addr', gossip && gossip !== 'alive' ? `${rpcAddr} · ${gossip}` : rpcAddr);
      if (problem && gossip === 'alive') address.append(' · ', element('span', 'problem', problem));
      item.append(address);
      // For a member that is down, the leader knows how far it lags, but not that it is up to date.
      if (lagEntries !== undefined && !isLeader && (gossip === 'alive' || lagEntries > 0))
        item.append(element('span', 'lag', lagEntries === 0 ? 'up to date' : `${count(lagEntries)} behind`));
      return item;
    }),
    ...(status.faultTolerance?.lostNodes ?? []).map(lostNode),
  );
  const { warnings = [], outage } = status.faultTolerance ?? {};
  const problems = status.leader ? [outage ?? [], warnings].flat() : backup?.isHandedOver ? [] : [noLeaderAdvice];
  by('problems').replaceChildren(...problems.map((text) => element('p', 'notice', text)));
  const tolerated = status.leader && !outage ? status.faultTolerance?.toleratedFailures : undefined;
  by('tolerance').hidden = tolerated === undefined;
  say(
    'tolerance',
    tolerated > 0
      ? `The cluster can tolerate ${tolerated} more ${tolerated === 1 ? 'failure' : 'failures'}.`
      : 'One more voter failure will make the cluster unavailable.',
  );
}

/** A node that has died, and is no member any more. */
function lostNode(name) {
  const item = element('li');
  item.append(
    stateDot('failed'),
    element('span', 'name', name),
    element('span', 'role', 'Lost'),
    element(
      'span',
      'addr',
      `Failed and removed. Start it again with an empty data directory, add another node, or forget it: dcache-client leave ${name}`,
    ),
  );
  return item;
}

function stateDot(gossip, problem) {
  const dot = element('span', 'dot');
  dot.dataset.state = problem ? 'bad' : (gossipState[gossip] ?? 'warn');
  dot.title = problem ?? gossip ?? 'not seen';
  dot.setAttribute('role', 'img');
  dot.setAttribute('aria-label', dot.title);
  return dot;
}

function showMemory({ store, memory, uptimeSeconds, connections, version }) {
  say('process', `up ${span(uptimeSeconds)} · ${counted(connections, 'connection')} · ${version}`);
  const rows = [
    ['Entries', `${bytes(store.liveBytes)} of ${bytes(store.maxBytes)}`, store.liveBytes / store.maxBytes],
    ['Allocated for entries', bytes(store.allocatedBytes), store.allocatedBytes / memory.rssBytes],
    ['JavaScript heap', bytes(memory.heapBytes), memory.heapBytes / memory.rssBytes],
    ['Process', bytes(memory.rssBytes), undefined],
    ['Evicted', counted(store.evictions, 'entry', 'entries'), undefined],
    ['Expired', counted(store.expirations, 'entry', 'entries'), undefined],
  ];
  by('memory').replaceChildren(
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

/** Says so if at least one read in a hundred has missed a recently evicted key. */
function showMemoryHint({ store: { evictedMisses }, hits, misses }) {
  const share = Math.min(1, evictedMisses / Math.max(1, hits + misses));
  by('memory-hint').hidden = !(share >= 0.01);
  say(
    'memory-hint',
    `More memory would help: since this node started, ${percent(share)} of its reads were misses on recently evicted keys.`,
  );
}

function showBackup({ backup }) {
  by('backup').hidden = !backup;
  if (!backup) return;
  const { ageMs, error, isHandedOver } = backup;
  if (isHandedOver) say('backup-age', 'another cluster has taken over');
  else if (ageMs === undefined) say('backup-age', "see the leader's web UI for the backup lag");
  else
    say(
      'backup-age',
      ageMs === 0 ? 'all writes are backed up' : `missing the last ${span(Math.ceil(ageMs / 1_000))} of writes`,
    );
  by('backup-error').hidden = !error;
  say('backup-error', error ?? '');
}

function showSlowest(slowest) {
  const rows = slowest.slice(0, 7).map(({ protocol, verb, key, ms, atMs, error }) => {
    const row = element('tr');
    const request = element('td', error ? 'failed' : '', `${protocol} ${verb}${error ? ` · ${error}` : ''}`);
    const shown = element('td', '', key);
    shown.title = key;
    row.append(request, shown, element('td', '', duration(ms).join(' ')));
    row.append(element('td', '', span(Math.max(0, (Date.now() - atMs) / 1_000))));
    return row;
  });
  if (rows.length === 0) {
    const cell = element('td', 'empty', 'No requests yet.');
    cell.colSpan = 4;
    const row = element('tr');
    row.append(cell);
    rows.push(row);
  }
  by('slow').replaceChildren(...rows);
}

/** The node's own paths are resolved beside this file, which an application may serve under another path. */
function ask(path, options = {}) {
  const token = sessionStorage.getItem(tokenName);
  const headers = { ...options.headers, ...(token ? { authorization: `Bearer ${token}` } : {}) };
  // With the policy of the page, `no-referrer`, a browser may send `Origin: null` with a POST.
  const referrerPolicy = 'same-origin';
  return fetch(path.startsWith('/-/') ? new URL(path.slice('/-/'.length), import.meta.url) : path, {
    signal: AbortSignal.timeout(patienceMs),
    cache: 'no-store',
    referrerPolicy,
    ...options,
    headers,
  });
}

async function poll() {
  const response = await ask('/-/overview');
  const needsToken = response.status === 401 || response.status === 403;
  isLocked = needsToken;
  by('login').hidden = !needsToken;
  if (needsToken) {
    tell('warn', sessionStorage.getItem(tokenName) ? 'Token rejected' : 'Locked');
    by('main').hidden = true;
    return;
  }
  if (!response.ok) throw new Error(`the node returned status ${response.status}`);
  const overview = await response.json();
  render(overview, await take(overview));
  by('notice').hidden = true;
}

/** The current request. A concurrent one would send a wrong token twice. */
let present;

function lookOnce() {
  present ??= poll().finally(() => {
    present = undefined;
  });
  return present;
}

async function step() {
  try {
    if (!document.hidden && !isLocked) await lookOnce();
  } catch (error) {
    console.debug(error);
    tell('bad', 'No response');
    by('main').classList.add('stale');
    by('notice').hidden = false;
    say('notice', 'This node is not responding. Showing the last known data, and retrying every second.');
  }
  setTimeout(step, intervalMs);
}

for (const button of by('spans').children)
  button.addEventListener('click', () => {
    spansMs = spans[button.value];
    for (const one of by('spans').children) one.setAttribute('aria-pressed', one === button);
    showCharts(performance.now());
  });

let hasTools = false;

/** The sections are hidden while the page loads, so the browser cannot follow the fragment of its address by itself. */
function goTo(fragment) {
  const section = /^#(prefixes|keys|clients|console)$/.test(fragment) ? by(fragment.slice(1)) : undefined;
  section?.scrollIntoView();
  section?.querySelector('input')?.focus({ preventScroll: true });
}

for (const link of by('sections').children) link.addEventListener('click', () => setTimeout(goTo, 0, link.hash));

/** The first answer tells whether the page can send Redis commands. Without them, it lists keys by plain HTTP. */
function openTools({ servesRedis }) {
  if (hasTools) return;
  hasTools = true;
  by('sections').hidden = false;
  setTimeout(goTo, 0, location.hash);
  // Without a token, the node takes commands only from a page at an address, because anybody can point a name to it.
  const isTrusted = sessionStorage.getItem(tokenName) || /^(localhost|[\d.]+|\[.*\])$/.test(location.hostname);
  if (!servesRedis || !isTrusted) {
    const remedy = servesRedis ? 'open the web UI by an IP address, or use tokens' : 'start the node with --resp';
    say('plain', `For databases, tables, clients and a console, ${remedy}.`);
    openKeys(new PlainKeys(ask));
    return;
  }
  for (const id of ['database', 'type', 'clients', 'console', 'clients-link', 'console-link']) by(id).hidden = false;
  const redis = new Redis(ask, by('database'));
  openKeys(new RedisKeys(redis, by('type')), redis);
  new Clients(by('clients'), redis);
  new Console(by('console'), redis);
}

function openKeys(source, redis) {
  const search = new KeySearch(by('keys'), source);
  showKeyGroups(by('prefixes'), ask, ({ database, prefix }) => {
    by('type').value = '';
    by('pattern').value = shown(prefix);
    if (redis && redis.database !== database) redis.select(database);
    search.begin(prefix, true);
    goTo('#keys');
  });
}

by('login').addEventListener('submit', (event) => {
  event.preventDefault();
  sessionStorage.setItem(tokenName, by('token').value);
  by('token').value = '';
  // Set before the request, so that later ones use the token even if this one fails.
  isLocked = false;
  // A pending request uses no token or the previous one.
  const before = present?.catch(() => {}) ?? Promise.resolve();
  void before.then(lookOnce).catch(() => {});
});

await step();
