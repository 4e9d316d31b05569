import { button, element } from './dom.js';
import { bytes, indented, readable, shown, toBytes } from './format.js';

/** The size of a value's preview. The rest is read on request. */
export const shownBytes = 16_384;
/** A larger value would freeze the browser, so it is offered as a file. */
const maxRenderedBytes = 2 * 1_048_576;
const cellBytes = 400;

/** Shows the beginning of a string that has `length` bytes. `readWhole` resolves with all of it. */
export function stringView(start, length, type, readWhole) {
  const isWhole = length <= start.length;
  const summary = [type, bytes(length)].filter(Boolean);
  if (!isWhole) summary.push(`showing the first ${bytes(start.length)}`);
  const text = readable(start, isWhole);
  const json = isWhole ? indented(text) : undefined;
  if (json !== undefined) summary.push('JSON, formatted');
  const view = element('div', '', element('p', 'quiet', summary.join(' · ')), element('pre', '', json ?? text));
  if (!isWhole) view.append(expandButton(view, length, type, readWhole));
  return [view];
}

/** Renders a collection item. Long items and JSON can be expanded. */
export function cell(binary) {
  const isLong = binary.length > cellBytes;
  if (!isLong && !indented(binary)?.includes('\n')) return shown(binary);
  const view = element('span', '', shown(binary, cellBytes), ' ');
  view.append(expandButton(view, binary.length, '', async () => binary, isLong ? undefined : 'Format'));
  return view;
}

function expandButton(view, length, type, readWhole, label = 'Show all') {
  const show = (whole) =>
    whole.length > maxRenderedBytes ? download(whole) : view.replaceChildren(...stringView(whole, whole.length, type));
  const fail = (error) => view.append(element('p', 'quiet', error.message));
  return button(length > maxRenderedBytes ? 'Download' : label, () => void readWhole().then(show).catch(fail), 'link');
}

function download(binary) {
  const href = URL.createObjectURL(new Blob([toBytes(binary)], { type: 'application/octet-stream' }));
  Object.assign(element('a'), { href, download: 'value' }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
