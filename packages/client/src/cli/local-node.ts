import { askAt, ownerOf } from '@dcache/base/data-directory';
import { ClientError } from '../errors.js';

/** The loopback address at which the embedded node of a data directory serves clients, or its web UI. */
export async function localAddress(directory: string, purpose: 'clients' | 'ui'): Promise<string> {
  const owner = await ownerOf(directory);
  const notRunning = new ClientError(
    'unavailable',
    `no embedded node is running in ${directory}; start the application, and run this command as the same user`,
  );
  if (!owner) throw notRunning;
  if (!owner.options || !owner.questions)
    throw new ClientError(
      'unsupported',
      `the node in ${directory} is older than 0.6.0; give it a port, and use --addr`,
    );
  // Always ask first: after a crash, another program may have the port, and must not receive the secret.
  const answer = await askAt(owner.questions, purpose === 'ui' ? 'ui' : 'status').catch(() =>
    Promise.reject(notRunning),
  );
  return purpose === 'ui' ? answer : owner.address;
}
