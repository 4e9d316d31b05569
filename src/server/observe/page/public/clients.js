import { element, onVisible, table, update } from './dom.js';
import { count, counted, fromPercent, shown, span } from './format.js';

const intervalMs = 5_000;
const maxRows = 200;

/** Parses one line of CLIENT LIST. */
function fieldsOf(line) {
  return Object.fromEntries(line.split(' ').map((field) => /^([^=]*)=?(.*)$/s.exec(field).slice(1)));
}

const isWaiting = ({ flags }) => flags.includes('b');

function stateOf(client) {
  const subscriptions = Number(client.sub) + Number(client.psub) + Number(client.ssub);
  const keys = (client['waits-for'] ?? '').split(',').map((key) => shown(fromPercent(key)));
  if (isWaiting(client))
    return element('span', 'waits', client['waits-for'] ? `waiting for ${keys.join(', ')}` : 'waiting');
  if (subscriptions > 0) return counted(subscriptions, 'subscription');
  if (client.flags.includes('O')) return 'monitoring';
  return client.flags.includes('x') ? 'in a transaction' : '';
}

/** Lists the Redis clients of all nodes that respond, blocked clients first. Polls only while the list is visible. */
export class Clients {
  #redis;
  #content;
  #status;
  #isVisible = false;
  #isPolling = false;
  /** The names of the nodes that are known not to respond. */
  #silentNodes = [];

  constructor(section, redis) {
    this.#redis = redis;
    this.#content = section.querySelector('.content');
    this.#status = section.querySelector('.quiet');
    onVisible(section, (isVisible) => {
      this.#isVisible = isVisible;
      void this.#poll();
    });
    setInterval(() => void this.#poll(), intervalMs);
  }

  setMembers({ members, status }) {
    const isSilent = ({ gossip, problem }) => gossip !== 'alive' || ['failed', 'not responding'].includes(problem);
    const names = members.filter((member) => !member.isSelf && isSilent(member)).map(({ id }) => id);
    // A node with an engine has no gossip, and so knows nothing about the others.
    this.#silentNodes = status.faultTolerance ? [...names, ...status.faultTolerance.lostNodes] : [];
  }

  async #poll() {
    if (!this.#isVisible || document.hidden || this.#isPolling) return;
    this.#isPolling = true;
    try {
      const commands = [
        ['CLIENT', 'ID'],
        ['CLIENT', 'LIST'],
      ];
      const [ownId, list] = await this.#redis.all(commands, 0);
      const clients = list.split('\n').filter(Boolean).map(fieldsOf);
      this.#show(clients.filter(({ id }) => id !== String(ownId)));
    } catch (error) {
      this.#status.textContent = error.message;
    } finally {
      this.#isPolling = false;
    }
  }

  #show(clients) {
    // CLIENT LIST does not tell which nodes have replied, and the cluster needs seconds to notice a silent one.
    const summary = [
      `${count(clients.length)} on the nodes that responded`,
      `${count(clients.filter(isWaiting).length)} waiting`,
    ];
    if (this.#silentNodes.length > 0) summary.push(`no response from ${this.#silentNodes.join(', ')}`);
    if (clients.length > maxRows) summary.push(`showing the first ${maxRows}`);
    this.#status.textContent = summary.join(' · ');
    const rows = clients
      .toSorted((a, b) => isWaiting(b) - isWaiting(a))
      .slice(0, maxRows)
      .map((client) => [
        shown(client.name || client['lib-name'], 60),
        stateOf(client),
        client.addr,
        shown(fromPercent(client.node ?? '')),
        client.db,
        span(Number(client.idle)),
        client.cmd === 'NULL' ? '' : client.cmd.toUpperCase().replace('|', ' '),
      ]);
    const columns = {
      Name: '',
      State: 'data',
      Address: '',
      Node: '',
      Database: 'number',
      Idle: 'number',
      Command: 'code',
    };
    update(this.#content, Date.now(), () => [
      rows.length > 0 ? table(columns, rows) : element('p', 'quiet', 'No responding node has clients.'),
    ]);
  }
}
