/** Creates an element. Strings become text nodes, so user data is never parsed as markup. */
export function element(name, className, ...content) {
  const node = document.createElement(name);
  if (className) node.className = className;
  node.append(...content.filter((part) => part !== undefined));
  return node;
}

export function button(text, onClick, className = '') {
  const node = element('button', className, text);
  node.type = 'button';
  node.addEventListener('click', onClick);
  return node;
}

/** Creates a table. `columns` maps each column title to its CSS class. A cell is a string or an element. */
export function table(columns, rows) {
  const classes = Object.values(columns);
  const titles = Object.keys(columns).map((title, at) => element('th', classes[at], title));
  for (const title of titles) title.scope = 'col';
  const toRow = (cells) => element('tr', '', ...cells.map((cell, at) => element('td', classes[at], cell)));
  const head = element('thead', '', element('tr', '', ...titles));
  const frame = element('div', 'rows', element('table', '', head, element('tbody', '', ...rows.map(toRow))));
  // Make the scrollable area focusable for keyboard users.
  frame.tabIndex = 0;
  return frame;
}

/** Calls `listener` whenever the element enters or leaves the viewport. */
export function onVisible(target, listener) {
  new IntersectionObserver((entries) => listener(entries.at(-1).isIntersecting)).observe(target);
}

export const byId = (id) => document.getElementById(id);

export const setText = (id, text) => {
  if (byId(id).textContent !== text) byId(id).textContent = text;
};

/** Replaces the content of `parent` only if `state` has changed, because that resets the focus, selection and scrolling. */
export function update(parent, state, build) {
  const text = JSON.stringify(state);
  if (parent.dataset.shown === text) return;
  parent.dataset.shown = text;
  const { scrollTop = 0, scrollLeft = 0 } = parent.firstElementChild ?? {};
  const focusableOf = () => [...parent.querySelectorAll('a, [tabindex]')];
  const focusedAt = focusableOf().indexOf(document.activeElement);
  parent.replaceChildren(...build());
  parent.firstElementChild?.scrollTo(scrollLeft, scrollTop);
  focusableOf()[focusedAt]?.focus({ preventScroll: true });
}

/** Notes when a section's figures were read, because they do not update by themselves. */
export function showAge(section) {
  section.querySelector('time').textContent = ` · as of ${new Date().toLocaleTimeString()}`;
}
