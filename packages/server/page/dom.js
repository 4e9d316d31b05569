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
