const film = JSON.parse(document.getElementById('film').textContent);
const by = (id) => document.getElementById(id);
const svg = (name, attributes = {}, ...children) => {
  const element = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
};

/** Frequent events of clients and timers, which the list does not show. */
const isQuiet = /^client |^ready |^seed=|sees leader undefined/;
const longestShown = 300;

const events = film.events.filter(([, text]) => !isQuiet.test(text));
const messages = film.messages;
const ends = [events.at(-1)?.[0], messages.at(-1)?.[3], film.violation?.atMs, film.nodes[0]?.[1].at(-1)[0]];
const lengthMs = Math.ceil(Math.max(1, ...ends.filter((end) => end !== undefined)));
/** The longest transmission time. Messages that were sent earlier have arrived and need not be drawn. */
const longestMs = messages.reduce((longest, [, , sent, end]) => Math.max(longest, end - sent), 0);

/** The index of the last element of `list`, which is sorted by `atOf`, that is not after `ms`. -1 if there is none. */
function lastAt(list, ms, atOf = ([at]) => at) {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (atOf(list[middle]) <= ms) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

let nowMs = 0;
let isPlaying = false;

const viewsNow = () =>
  film.nodes
    .map(([id, states]) => ({ id, ...states[lastAt(states, nowMs)]?.[1] }))
    .filter(({ role }) => role !== undefined && role !== 'gone');

function placesOf(views) {
  return new Map(
    views.map(({ id }, at) => {
      const angle = (2 * Math.PI * at) / views.length - Math.PI / 2;
      return [id, [320 + 225 * Math.cos(angle), 222 + 155 * Math.sin(angle)]];
    }),
  );
}

function drawLinks(places) {
  const cut = new Set(film.cuts[lastAt(film.cuts, nowMs)]?.[1]);
  const links = [];
  for (const [from, [x1, y1]] of places) {
    for (const [to, [x2, y2]] of places) {
      if (from >= to) continue;
      const [there, back] = [cut.has(`${from}>${to}`), cut.has(`${to}>${from}`)];
      const line = svg('line', { x1, y1, x2, y2 });
      if (there || back) line.classList.add('cut');
      links.push(line);
      // Only one direction is cut. The arrow shows which one.
      if (there !== back) {
        const arrow = svg('text', { x: (x1 + x2) / 2, y: (y1 + y2) / 2 }, there ? `✕ to ${to}` : `✕ to ${from}`);
        arrow.classList.add('small');
        links.push(arrow);
      }
    }
  }
  return links;
}

function drawMessages(places) {
  const dots = [];
  const sentAt = ([, , sent]) => sent;
  for (let at = lastAt(messages, nowMs, sentAt); at >= 0 && messages[at][2] >= nowMs - longestMs; at--) {
    const [from, to, sent, end, isLost, what] = messages[at];
    if (end < nowMs || !places.has(from) || !places.has(to)) continue;
    const part = end === sent ? 1 : (nowMs - sent) / (end - sent);
    const [[x1, y1], [x2, y2]] = [places.get(from), places.get(to)];
    const dot = svg('circle', { cx: x1 + (x2 - x1) * part, cy: y1 + (y2 - y1) * part, r: 4 }, svg('title', {}, what));
    dot.classList.add(isLost ? 'lost' : 'message');
    dots.push(dot);
  }
  return dots;
}

function drawNode({ id, role, term, firstIndex, lastIndex }, [x, y]) {
  const circle = svg('circle', { cx: x, cy: y, r: 40 });
  circle.classList.add('node', role.replace('pre-', ''));
  const text = (line, content, kind = '') => svg('text', { x, y: y + line, class: kind }, content);
  const log = lastIndex === 0 ? 'empty' : `${firstIndex}–${lastIndex}`;
  return svg(
    'g',
    {},
    circle,
    text(-10, `node ${id}`),
    text(5, role, 'small'),
    text(19, `term ${term}`, 'small'),
    text(56, log, 'small'),
  );
}

function drawTable(views) {
  const rows = views.map(({ id, role, term, commitIndex, firstIndex, lastIndex }) => {
    const row = document.createElement('tr');
    const log = lastIndex === 0 ? 'empty' : `${firstIndex}–${lastIndex}`;
    for (const cell of [id, role, term, commitIndex, log]) row.insertCell().textContent = String(cell);
    return row;
  });
  by('nodes').replaceChildren(...rows);
}

const items = events.map(([at, text]) => {
  const item = document.createElement('li');
  const time = document.createElement('time');
  time.textContent = `${at.toFixed(0)} ms`;
  const what = document.createElement('span');
  what.textContent = text.length > longestShown ? `${text.slice(0, longestShown)}…` : text;
  item.append(time, what);
  if (text.startsWith('VIOLATION')) item.classList.add('bad');
  item.addEventListener('click', () => goTo(at));
  return item;
});
by('events').append(...items);
by('events').tabIndex = 0;
let current;

function markEvent() {
  const item = items[lastAt(events, nowMs)];
  if (item === current) return;
  current?.removeAttribute('aria-current');
  current = item;
  if (!item) return;
  item.setAttribute('aria-current', 'true');
  const list = by('events');
  list.scrollTop = item.offsetTop - list.offsetTop - list.clientHeight / 2;
}

function draw() {
  const views = viewsNow();
  const places = placesOf(views);
  const stage = by('stage');
  const nodes = views.map((view) => drawNode(view, places.get(view.id)));
  stage.replaceChildren(stage.querySelector('title'), ...drawLinks(places), ...nodes, ...drawMessages(places));
  drawTable(views);
  markEvent();
  by('slider').value = String(Math.round(nowMs));
  by('slider').setAttribute('aria-valuetext', `${nowMs.toFixed(0)} milliseconds`);
  by('time').textContent = `${(nowMs / 1_000).toFixed(3)} of ${(lengthMs / 1_000).toFixed(3)} s`;
}

function goTo(ms) {
  nowMs = Math.min(lengthMs, Math.max(0, ms));
  draw();
}

function play(isOn) {
  if (isOn && nowMs >= lengthMs) nowMs = 0;
  isPlaying = isOn;
  by('play').textContent = isOn ? 'Pause' : 'Play';
  let lastMs = performance.now();
  const frame = (atMs) => {
    if (!isPlaying) return;
    goTo(nowMs + Math.max(0, atMs - lastMs) * Number(by('speed').value));
    lastMs = atMs;
    if (nowMs >= lengthMs) play(false);
    else requestAnimationFrame(frame);
  };
  if (isOn) requestAnimationFrame(frame);
}

const step = (direction) => {
  const at = lastAt(events, nowMs);
  const next = direction > 0 ? events[at + 1] : events.findLast(([ms]) => ms < nowMs);
  if (next) goTo(next[0]);
};

const { violation } = film;
by('title').textContent = `Seed ${film.seed}`;
by('verdict').textContent = violation
  ? `broke ${violation.check} at ${violation.atMs.toFixed(0)} ms: ${violation.message}`
  : 'Every property held.';
by('verdict').classList.toggle('bad', violation !== undefined);
by('to-violation').hidden = violation === undefined;
by('to-violation').addEventListener('click', () => goTo(violation.atMs));

const marks = by('marks');
marks.setAttribute('viewBox', `0 0 ${lengthMs} 10`);
const width = lengthMs / 600;
for (const [at, text] of events)
  if (text.startsWith('fault ')) marks.append(svg('rect', { x: at, y: 5, width: width / 2, height: 5 }));
if (violation) {
  const mark = svg('rect', { x: Math.min(violation.atMs, lengthMs - 3 * width), y: 0, width: 3 * width, height: 10 });
  mark.classList.add('bad');
  marks.append(mark);
}

by('slider').max = String(lengthMs);
by('slider').addEventListener('input', ({ target }) => goTo(Number(target.value)));
by('play').addEventListener('click', () => play(!isPlaying));
by('next').addEventListener('click', () => step(1));
by('back').addEventListener('click', () => step(-1));
document.addEventListener('keydown', (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches('select')) return;
  if (event.key === ' ' && !event.target.matches('button')) {
    event.preventDefault();
    play(!isPlaying);
  } else if (event.key === 'n') step(1);
  else if (event.key === 'b') step(-1);
});
goTo(violation ? violation.atMs : 0);
