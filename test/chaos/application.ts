/**
 * Runs `dcache` with an application in a second thread. The application has an accelerated client, and reads the keys that it is
 * asked for over HTTP.
 */
import { createServer } from 'node:http';
import { isMainThread, MessageChannel, Worker, workerData } from 'node:worker_threads';
import { Redis } from 'ioredis';

const built = (file: string) => import(`../../src/${file}`);

if (isMainThread) {
  const { port1, port2 } = new MessageChannel();
  new Worker(new URL(import.meta.url), { workerData: port2, transferList: [port2], execArgv: [] }).unref();
  const exitCode = await (await built('server/node/cli/main.ts')).main(process.argv.slice(2), { application: port1 });
  if (exitCode !== undefined) process.exit(exitCode);
} else {
  const { CHAOS_NODE: address, CHAOS_APPLICATION_PORT: port } = process.env;
  const { Accelerator } = await built('embedded/accelerate/accelerator.ts');
  const client = new Redis(`redis://${address}`, { maxRetriesPerRequest: 0, enableReadyCheck: false });
  client.on('error', () => {});
  new Accelerator(workerData, address, (message: string) => {
    throw new Error(message);
  }).accelerate(client);
  createServer(({ url }, response) => {
    const sentBytes = client.stream?.bytesWritten;
    client.get(url!.slice(1)).then(
      (value) => response.end(JSON.stringify({ value, isLocal: client.stream.bytesWritten === sentBytes })),
      () => response.writeHead(503).end(),
    );
  }).listen(Number(port), address!.split(':')[0]);
}
