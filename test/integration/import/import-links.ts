/** Links between `dcache-client import` and its two sides, on which a test can act. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

/** `cut` loses the request, and `cut-reply` its reply. `freeze` keeps the request until `thaw`, as a node does that is frozen. */
export type LinkAction = 'pass' | 'cut' | 'cut-reply' | 'freeze';

/** A proxy for one port on the loopback. */
export class Link {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #frozen: (() => Promise<void>)[] = [];
  /** Decides about the next bytes from the import. They wait for it. */
  onRequest: (text: string) => Promise<LinkAction> | LinkAction = () => 'pass';

  static async to(port: number): Promise<Link> {
    const link = new Link(port);
    await once(link.#server, 'listening');
    return link;
  }

  private constructor(port: number) {
    this.#server = createServer({ noDelay: true }, (near) => this.#serve(near, port).catch(() => {})).listen(
      0,
      '127.0.0.1',
    );
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Delivers the requests that were kept, and waits until the server has run them. */
  async thaw(): Promise<void> {
    for (const deliver of this.#frozen.splice(0)) await deliver();
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  async #serve(near: Socket, port: number): Promise<void> {
    const far = connect({ port, host: '127.0.0.1', noDelay: true });
    for (const socket of [near, far]) {
      this.#sockets.add(socket);
      socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket));
    }
    const closed = new Promise<void>((resolve) => far.on('close', resolve)).then(() => void near.end());
    far.pipe(near);
    let kept: Buffer[] | undefined;
    try {
      for await (const chunk of near as AsyncIterable<Buffer>) {
        const text = chunk.toString('latin1');
        const action = kept ? 'freeze' : await this.onRequest(text);
        if (action === 'pass' || action === 'cut-reply') far.write(chunk);
        if (action === 'pass') continue;
        far.unpipe(near).resume();
        if (action !== 'freeze') break;
        kept = [...(kept ?? []), chunk];
        // The import would give up after 30 seconds. A whole transaction is kept, because a part has no effect.
        if (text.includes('\r\nEXEC\r\n')) break;
      }
    } finally {
      if (!kept) far.end();
      else
        this.#frozen.push(() => {
          far.write(Buffer.concat([...kept!, Buffer.from('QUIT\r\n')]));
          return closed;
        });
    }
  }
}
