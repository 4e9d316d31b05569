// Runs several nodes in one process, for `growth-nodes.mjs`: the address to join, and their names. Prints their ports.
import { freePort } from '#testing';
import { Server } from '../src/server/index.ts';

const [address, ...names] = process.argv.slice(2);
const ports = await Promise.all(
  names.map(async (id) => {
    const [rpcPort, serfPort] = [await freePort(), await freePort()];
    const addr = `127.0.0.1:${serfPort}`;
    await new Server({ id, addr, rpcPort, join: [address], http: true, resp: true, maxBytes: 2 ** 26 }).start();
    return rpcPort;
  }),
);
console.log(ports.join());
