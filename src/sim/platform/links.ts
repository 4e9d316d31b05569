import { silentLogger } from '#base';
import type { Message, NodeId, Transport, TransportHandler } from '#raft';
import { featureLevel, handlePeerFrame, type Links, type PeerTime, type Replica } from '#server/simulation';
import type { Connections } from './connections.ts';
import type { VirtualProcess } from './process.ts';

export interface LinkOptions {
  readonly process: VirtualProcess;
  /** The connections between the nodes of this node's cluster. Called once it has one. */
  readonly connections: () => Connections;
  /** Wraps the transport, to observe or change its messages. */
  readonly watch?: (transport: Transport) => Transport;
  /** The clocks that another node sends when it connects. */
  readonly clocksOf?: (id: NodeId) => PeerTime | undefined;
  /** The feature level that another node sends when it connects. Default: that of this version. */
  readonly featureOf?: (id: NodeId) => number;
}

/**
 * Stands for `Peers`. Only nodes of the same cluster connect, and a node may start Raft before it has a cluster. So call
 * `attach` whenever it may have adopted one.
 */
export function linksOf(
  replica: Replica,
  options: LinkOptions,
): Links & { attach(): void; receive(message: Message): void } {
  const { process, watch = (transport) => transport, clocksOf } = options;
  const features = new Map<NodeId, number>();
  let handler: TransportHandler | undefined;
  let open: { readonly id: NodeId; readonly connections: Connections; readonly transport: Transport } | undefined;

  const sendFrame: Links['sendFrame'] = (to, kind, payload) =>
    open?.connections.sendFrame(open.id, to, kind, payload) ?? 'no-link';

  const attach = (): void => {
    if (open || !handler || process.isEnded) return;
    const { id, cluster } = replica.identity();
    if (cluster === undefined) return;
    const connections = options.connections();
    const transport = connections.transport(id, process, (from, kind, payload) => {
      const reply = (answer: number, bytes: Uint8Array): boolean => sendFrame(from, answer, bytes) === 'sent';
      handlePeerFrame(replica, from, kind, payload, reply, silentLogger);
    });
    open = { id, connections, transport };
    transport.start({
      ...handler,
      onConnect: (peer) => {
        features.set(peer, options.featureOf?.(peer) ?? featureLevel);
        replica.linkUp(peer, clocksOf?.(peer));
        handler?.onConnect(peer);
      },
      onUnreachable: (peer) => {
        replica.linkDown(peer);
        handler?.onUnreachable(peer);
      },
    });
  };

  return {
    ...watch({
      start: (given) => {
        handler = given;
        attach();
      },
      send: (to, messages) => open?.transport.send(to, messages),
      sendAtOnce: (message) => open?.transport.send(message.to, [message]),
      sendSnapshotPiece: (to, piece) => open?.transport.sendSnapshotPiece(to, piece) ?? false,
      sendSnapshotAck: (to, ack) => open?.transport.sendSnapshotAck(to, ack) ?? false,
      stop: async () => {
        handler = undefined;
        await open?.transport.stop();
      },
    }),
    attach,
    receive: (message) => handler?.onMessages(message.from, [message]),
    sendFrame,
    sendInOrder: sendFrame,
    ensureConnected: (peer) => open?.connections.isOpen(open.id, peer) ?? false,
    probeHost: async (peer) => !open?.connections.isCut(open.id, peer),
    reset: (peer) => open?.connections.reset(open.id, peer),
    featureOf: (peer) => features.get(peer),
    accept: () => {},
  };
}
