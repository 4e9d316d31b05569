import { connect } from 'node:net';
import { networkInterfaces } from 'node:os';
import { parseAddress } from '@dcache/base';
import { loadConfiguration } from '../settings/config.js';

/** A node that needs longer counts as stuck, in milliseconds. */
const patienceMs = 2_500;

/**
 * Whether the node that was started with these arguments and this environment serves its port. The check opens a connection and ends
 * its side without a byte. The system accepts connections also for a stuck process, but only the node closes them. This is the same
 * with all protocols, TLS and tokens, and it appears in no log.
 */
export async function isLive(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<boolean> {
  // The first process can be a script with other arguments.
  const { effective } = await loadConfiguration(args, environment, '').catch(() =>
    loadConfiguration([], environment, ''),
  );
  const given = (name: string): string =>
    String(effective.find(({ setting }) => setting.name === name)?.written).trim();
  // --serf-addr can bind any address of the container, also in arguments that are not known here.
  const addresses = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  const hosts = new Set([parseAddress(given('serf-addr'))?.host ?? '127.0.0.1', ...addresses]);
  return Promise.any([...hosts].map((host) => closes(host, Number(given('rpc-port'))))).then(
    () => true,
    () => false,
  );
}

function closes(host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port, timeout: patienceMs });
    socket.on('end', resolve).on('error', reject);
    socket.on('timeout', () => socket.destroy(new Error('the node does not close the connection')));
    socket.end().resume();
  });
}
