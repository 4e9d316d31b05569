// Starts the node for signups.mjs. examples/README.md explains the environment variables.
import { embedRedis } from 'dcache/embedded';

const { DATA = './data', BACKUP, SECRET, LISTEN } = process.env;
const shared = BACKUP && { backup: BACKUP, discovery: 'backup', secret: SECRET, listen: LISTEN };
export const redis = await embedRedis({ dataDir: DATA, ...shared });
