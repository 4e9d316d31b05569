import { button, element, onVisible, showAge, table } from './dom.js';
import { bytes, count, counted, percent, shown } from './format.js';

const timeoutMs = 60_000;

/**
 * Shows the memory by key prefix, when the section first becomes visible. `onChoose` gets the group that was clicked.
 * Returns a function that marks the figures as outdated.
 */
export function showKeyGroups(section, fetchFromNode, onChoose) {
  const status = section.querySelector('[role=status]');
  let isVisible = false;
  let isOutdated = true;
  const load = async () => {
    isOutdated = false;
    status.textContent = 'counting';
    try {
      const response = await fetchFromNode('/-/memory', { signal: AbortSignal.timeout(timeoutMs) });
      if (!response.ok) throw new Error((await response.text()).trim());
      const result = await response.json();
      // With an engine, the node does not hold the keys.
      section.hidden = result === null;
      if (result === null) return;
      const all = counted(result.keys, 'key');
      status.textContent = result.isSample
        ? `estimated from a sample of ${count(result.sampledKeys)} of ${all}`
        : `${all}, counted exactly`;
      showAge(section);
      section.querySelector('.content').replaceChildren(result.keys > 0 ? groupsTable(result, onChoose) : '');
    } catch (error) {
      status.textContent = error.message;
    }
  };
  section.querySelector('button').addEventListener('click', load);
  onVisible(section, (isNowVisible) => {
    isVisible = isNowVisible;
    if (isVisible && isOutdated) void load();
  });
  return () => {
    isOutdated = true;
    if (isVisible) void load();
  };
}

function groupsTable({ groups, isSample, bytes: allBytes, unexplainedBytes }, onChoose) {
  const approximation = isSample ? '≈ ' : '';
  const sizeCells = (size) => {
    const share = Math.min(1, size / allBytes);
    const fill = element('span', 'fill');
    fill.style.width = `${100 * share}%`;
    return [approximation + bytes(size), element('span', 'share', element('span', 'track', fill), percent(share))];
  };
  const rows = groups.map((group) => {
    const { database, prefix } = group;
    const isRest = groups.some(
      (other) => other !== group && other.database === database && other.prefix.startsWith(prefix),
    );
    const name = button(`${shown(prefix)}*`, () => onChoose(group), 'link');
    const note = element(
      'span',
      'field',
      isRest ? ' other keys' : '',
      database === 0 ? '' : ` in database ${database}`,
    );
    return [element('span', '', name, note), approximation + count(group.keys), ...sizeCells(group.bytes)];
  });
  if (unexplainedBytes > 0)
    rows.push([element('span', 'field', 'not in the sample'), '', ...sizeCells(unexplainedBytes)]);
  return table({ Prefix: 'data', Keys: 'number', Memory: 'number', Share: 'number' }, rows);
}
