/** All text of users becomes text nodes here, never markup. */
export function element(name, className, ...content) {
  const made = document.createElement(name);
  if (className) made.className = className;
  made.append(...content.filter((part) => part !== undefined));
  return made;
}

export function button(text, onClick, className = '') {
  const made = element('button', className, text);
  made.type = 'button';
  made.addEventListener('click', onClick);
  return made;
}

/** `columns` has the class of each column for its title. A cell is a text or an element. */
export function table(columns, rows) {
  const classes = Object.values(columns);
  const titles = Object.keys(columns).map((title, at) => element('th', classes[at], title));
  for (const title of titles) title.scope = 'col';
  const toRow = (cells) => element('tr', '', ...cells.map((cell, at) => element('td', classes[at], cell)));
  const head = element('thead', '', element('tr', '', ...titles));
  const frame = element('div', 'rows', element('table', '', head, element('tbody', '', ...rows.map(toRow))));
  // It can scroll, so the keyboard must reach it.
  frame.tabIndex = 0;
  return frame;
}

/** Calls `listener` with whether a part of the element is on the screen, whenever this changes. */
export function onVisible(target, listener) {
  new IntersectionObserver((entries) => listener(entries.at(-1).isIntersecting)).observe(target);
}
