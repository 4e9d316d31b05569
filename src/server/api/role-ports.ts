import type { Mux } from '#mux';
import type { RespApi } from '#redis';
import type { ResolvedOptions } from '../config/settings/options.ts';
import { type RedisRole, redisPorts } from '../config/settings/redis-ports.ts';
import { bindAvoiding } from './bind-avoiding.ts';
import { listenOnAll, makePort, noClients, type PortOptions } from './port.ts';

/**
 * The dedicated ports that act as standalone Redis, Sentinel or Redis Cluster. They share the main port's TLS settings
 * and limits, and run on the main thread.
 */
export class RolePorts {
  /** The port number that `listen` has bound for each role. */
  readonly bound: Partial<Record<RedisRole, number>> = {};
  readonly muxes: Mux[] = [];
  #sentinel: RespApi | undefined;

  /** Binds each configured port. Rejects with an error that names the address if that fails. */
  async listen(hosts: readonly string[], settings: ResolvedOptions, resp: RespApi, main: PortOptions): Promise<void> {
    for (const { role, option } of redisPorts) {
      const port = settings[option];
      if (port === undefined) continue;
      const api = role === 'sentinel' ? resp.createSentinelApi() : resp;
      if (role === 'sentinel') this.#sentinel = api;
      const mux = makePort({
        ...main,
        ...noClients,
        peers: (socket) => socket.destroy(),
        resp: (socket) => api.accept(socket, role),
      });
      this.muxes.push(mux);
      this.bound[role] = await bindAvoiding(hosts[0]!, port, secondaryPortsOf(settings), () =>
        listenOnAll(mux, hosts, port),
      );
    }
  }

  /** Stops accepting connections, and redirects Sentinel clients to other nodes. */
  close(): void {
    for (const mux of this.muxes) mux.close();
    this.#sentinel?.close();
  }

  destroyConnections(): void {
    for (const mux of this.muxes) mux.destroyConnections();
  }
}

/** Returns the ports that a node binds after its main port. An element is undefined if that port is not configured. */
export function secondaryPortsOf(settings: ResolvedOptions): (number | undefined)[] {
  return [settings.serfAddress.port, settings.serfRpc?.port, ...redisPorts.map(({ option }) => settings[option])];
}
