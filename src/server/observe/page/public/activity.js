/** Shows this node's callers and its slowest requests. */
import { byId, element, table, update } from './dom.js';
import { bytes, count, duration, percent, span } from './format.js';

const ageOf = (atMs) => span(Math.max(0, (Date.now() - atMs) / 1_000));

export function showSlowest({ slowest, token }) {
  const rows = slowest.slice(0, 7).map(slowRow);
  const note = token.role === 'write' ? 'This token cannot see the requests of other clients.' : 'No requests yet.';
  const noteCell = Object.assign(element('td', 'empty', note), { colSpan: 4 });
  byId('slow').replaceChildren(...(rows.length > 0 ? rows : [element('tr', '', noteCell)]));
}

function slowRow({ protocol, verb, key, ms, atMs, error, address, token, bytes: size, cause }) {
  const request = `${protocol} ${verb}${error ? ` · ${error}` : ''}`;
  const cell = (className, text, note) =>
    Object.assign(element('td', className, text, element('small', '', note)), { title: `${text}\n${note}` });
  return element(
    'tr',
    '',
    cell(error ? 'failed' : '', request, token),
    cell('', key, address),
    cell('', duration(ms).join(' '), cause),
    // A phone has room for only one unit.
    cell('', ageOf(atMs).split(' ', 2).join(' '), bytes(size)),
  );
}

const countColumns = {
  Requests: 'number',
  Errors: 'number',
  'Hit ratio': 'number',
  Received: 'number',
  Sent: 'number',
};

function countCells({ requests, errors, hits, misses, receivedBytes, sentBytes }) {
  const ratio = hits + misses > 0 ? percent(hits / (hits + misses)) : '–';
  return [count(requests), count(errors), ratio, bytes(receivedBytes), bytes(sentBytes)];
}

export function showCallers({ callers, tokens }) {
  byId('callers').hidden = callers.length === 0 && tokens.every(({ role }) => role === '');
  const callerRows = callers.map((caller) => [caller.host, caller.token, caller.protocol, ...countCells(caller)]);
  const callerColumns = { Address: '', Token: '', Protocol: '', ...countColumns };
  update(byId('addresses'), callerRows, () => (callerRows.length > 0 ? [table(callerColumns, callerRows)] : []));
  const tokenRows = tokens
    .filter(({ role }) => role !== '')
    .map((token) => {
      const lastUse = token.lastUsedMs === 0 ? 'unused' : `${ageOf(token.lastUsedMs)} ago`;
      const memory = token.databases.length > 0 ? bytes(token.liveBytes) : '';
      return [token.name, token.role, token.prefix, token.databases.join(), memory, ...countCells(token), lastUse];
    });
  const tokenColumns = {
    Token: '',
    Role: '',
    Prefix: 'code',
    Databases: '',
    Memory: 'number',
    ...countColumns,
    'Last used': 'number',
  };
  update(byId('tokens'), tokenRows, () => (tokenRows.length > 0 ? [table(tokenColumns, tokenRows)] : []));
}
