import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
import { formatAddress, StartError, settingName } from '#base';
import { listenAddresses } from '#serf';
import { type OwnPort, ownPorts, type PortSettings, type ResolvedOptions } from '../../config/settings/options.ts';

/**
 * Rewrites an `address-in-use` startup error to list every configured port that is taken, so that the user can fix all
 * the flags in one go. Returns other errors unchanged. Call this after the node has closed its own ports.
 */
export async function describeTakenPorts(
  error: unknown,
  settings: PortSettings & Pick<ResolvedOptions, 'engine'>,
): Promise<unknown> {
  if ((error as { code?: unknown } | undefined)?.code !== 'address-in-use') return error;
  // A node in engine mode does not bind a gossip port.
  const ports = ownPorts(settings).filter(({ flag }) => flag !== 'addr' || settings.engine === undefined);
  const takenPorts: string[] = [];
  for (const port of ports)
    if (await isTaken(port)) takenPorts.push(`${formatAddress(port.host, port.port)} (${settingName(port.flag)})`);
  // The other process may have exited in the meantime.
  if (takenPorts.length === 0) return error;
  const verb = takenPorts.length === 1 ? 'is' : 'are';
  const alternative = takenPorts.length === 1 ? 'another port' : 'other ports';
  const message = `${takenPorts.join(' and ')} ${verb} in use by another process; choose ${alternative}, or stop that process`;
  return new StartError('address-in-use', message, { cause: error });
}

async function isTaken({ flag, host, port }: OwnPort): Promise<boolean> {
  // Port 0 lets the system choose a free port.
  if (port === 0) return false;
  const isGossipPort = flag === 'addr';
  for (const address of await listenAddresses(host)) {
    if (await isTcpInUse(address, port)) return true;
    if (isGossipPort && (await isUdpInUse(address, port))) return true;
  }
  return false;
}

function isTcpInUse(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'EADDRINUSE'));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(false)));
  });
}

function isUdpInUse(address: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket({ type: address.includes(':') ? 'udp6' : 'udp4' });
    socket.once('error', (error: NodeJS.ErrnoException) => {
      socket.close();
      resolve(error.code === 'EADDRINUSE');
    });
    socket.bind({ address, port, exclusive: true }, () => socket.close(() => resolve(false)));
  });
}
