import type { Socket } from 'node:net';
import { ByteReader, type Caller, type Clock } from '#base';
import { DcacheError, type RelayMessage, RelayTopic, ServingMonitor } from '#protocol/commands';
import { handleClientQuery } from '../admin/client-list.ts';
import { captureSettings } from '../admin/config.ts';
import { handlePubsubQuery } from '../admin/pubsub.ts';
import { followSettings } from '../admin/stored-settings.ts';
import type { RespClient, RespServer } from '../command/command.ts';
import { withoutMark } from '../command/permissions.ts';
import { receiveScript } from '../execution/script-sharing.ts';
import { TaskRouter } from '../execution/task-router.ts';
import { withAllowances } from '../node/allowance.ts';
import type { RespCache, RespData } from '../node/cache.ts';
import type { RespRelay } from '../node/relay.ts';
import { isBehindWithCopy } from '../rdb/sync/commands.ts';
import { Accounting } from '../shared/accounting.ts';
import { defaultLimits } from '../shared/encodings.ts';
import { GetFastPath } from '../shared/get-fast-path.ts';
import { MasterWatch } from '../shared/master-watch.ts';
import { disconnectAfterGap, disconnectSubscribers } from '../shared/message-gaps.ts';
import { MessageOrder } from '../shared/message-order.ts';
import { Monitors } from '../shared/monitors.ts';
import { Notifications } from '../shared/notifications.ts';
import { Pause } from '../shared/pause.ts';
import { Publisher } from '../shared/publisher.ts';
import { RemoteSubscribers } from '../shared/remote-subscribers.ts';
import type { RespRole } from '../shared/roles.ts';
import { Scripts } from '../shared/scripts.ts';
import { ServerTime } from '../shared/server-time.ts';
import { Subscriptions } from '../shared/subscriptions.ts';
import { threadCpuMs } from '../shared/thread-cpu.ts';
import { Tracking } from '../shared/tracking.ts';
import { Traffic } from '../shared/traffic.ts';
import { UnknownCommands } from '../shared/unknown-commands.ts';
import { textOf } from '../syntax/arguments.ts';
import { RespConnection } from './connection.ts';
import { applyServingState } from './outage-rules.ts';
import { updateSuccessor } from './redirects.ts';
import { commands } from './table.ts';

export interface RespApiOptions
  extends Pick<
      RespServer,
      | 'limits'
      | 'logger'
      | 'resources'
      | 'guard'
      | 'engine'
      | 'status'
      | 'version'
      | 'clock'
      | 'metrics'
      | 'refusedClients'
      | 'forceQuorum'
      | 'backup'
      | 'confirmLeader'
      | 'holdsCommands'
    >,
    Partial<
      Pick<RespServer, 'authorize' | 'hold' | 'firstClientId' | 'role' | 'portOf' | 'disk' | 'maxClients' | 'faults'>
    > {
  /** The node's own cache, or the smaller `RespData` interface if an engine holds the data. */
  readonly data: RespCache | RespData;
  readonly relay: RespRelay;

  /** Whether gossip considers the named node alive. Default: all nodes are alive. */
  readonly isAlive?: (name: string) => boolean;
  /** Default: the node always serves. */
  readonly serving?: ServingMonitor | undefined;

  /** How long a script may run. Set by `--script-timeout`. */
  readonly scriptTimeoutMs?: number;
  /** Equivalent to Redis's `notify-keyspace-events` setting. */
  readonly notifyKeyspaceEvents: string;
}

/** Creates the state shared by a node's connections, and starts listening for messages from other nodes. */
export function createRespServer(options: RespApiOptions, clients: ReadonlyMap<number, RespClient>): RespServer {
  const { authorize, data, clock, engine, relay, serving = new ServingMonitor({ clock }) } = options;
  const cache = 'readStore' in data ? withAllowances(data) : undefined;
  const subscriptions = new Subscriptions();
  const role = options.role ?? 'mixed';
  const { stream } = relay;
  const remoteSubscribers = relay.links && new RemoteSubscribers(subscriptions, relay.links, clock);
  // A gap means that this node has missed pub/sub messages.
  const onGap = (): void => disconnectAfterGap(server, 'messages');
  const order = new MessageOrder(cache, clock, {
    maxBytes: 2 * (stream?.backlogBytes ?? Number.POSITIVE_INFINITY),
    onDropped: onGap,
    isStuck: () => serving.isStuck,
  });
  const tracking = new Tracking(clients, order);
  const server: RespServer = {
    ...options,
    hasCache: cache !== undefined,
    confirmLeader: cache
      ? (deadlineMs) => cache.readStore({ level: 'linearizable', deadlineMs }, () => {})
      : options.confirmLeader,
    get cache() {
      if (!cache)
        throw new DcacheError(
          'unsupported',
          'this operation is not supported with --engine, because the data is stored in the external server',
        );
      return cache;
    },
    tasks: new TaskRouter(() => server, cache?.tasks, clock),
    commandNamed: (name) => commands.lookup(withoutMark(name)),
    accounting: new Accounting(options.metrics),
    unknownCommands: new UnknownCommands(options.metrics, options.logger),
    gets: new GetFastPath(options.metrics.frequencies),
    tracking,
    subscriptions,
    remoteSubscribers,
    publisher: new Publisher({ relay, stream, subscriptions, remoteSubscribers, order, tracking, clock, onGap }),
    notifications: new Notifications(
      subscriptions,
      order.listen,
      stream && (() => disconnectAfterGap(server, 'notifications')),
    ),
    scripts: new Scripts({
      monotonicMs: () => clock.monotonicMs(),
      cpuMs: threadCpuMs,
      timeoutMs: options.scriptTimeoutMs,
      announceBusy: () => cache?.announceBusy?.(),
    }),
    time: new ServerTime(clock),
    clients,
    firstClientId: options.firstClientId ?? 1,
    authorize,
    startedAtMs: clock.monotonicMs(),
    pause: new Pause(clock),
    monitors: new Monitors(),
    traffic: new Traffic(clock),
    isAlive: options.isAlive ?? (() => true),
    portOf: options.portOf ?? (() => undefined),
    role,
    masters: new MasterWatch(() => server, role, clock),
    serving,
    waitingForService: new Set(),
    encodingLimits: { ...defaultLimits },
    accepted: 0,
    commands: 0,
  };
  server.notifications.flags = options.notifyKeyspaceEvents;
  if (engine) {
    engine.onMessage = (...message) => subscriptions.deliverTo(...message);
    engine.onGap = (kind, name) => disconnectSubscribers(server, kind, name);
    subscriptions.onInterestChange = (...interest) => engine.listen(...interest);
  }
  followSettings(server);
  relay.onMessage = (message, from) => onRelayedMessage(server, message, from);
  relay.onQuery = (parts, from) =>
    server.remoteSubscribers?.handleQuery(parts, from!) ??
    handleClientQuery(server, parts) ??
    handlePubsubQuery(server, parts);
  return server;
}

/** Handles a message from another node. Unknown topics, which newer versions may send, are ignored. */
function onRelayedMessage(
  { masters, publisher, remoteSubscribers, scripts }: RespServer,
  { topic, parts }: RelayMessage,
  from: number | undefined,
): void {
  // Copy the parts, because the frame's buffer is reused.
  const copies = parts.map((part) => new Uint8Array(part));
  switch (topic) {
    case RelayTopic.forgetScripts:
      scripts.cache.clear();
      break;
    case RelayTopic.subscribers: {
      const [update] = copies;
      if (update) remoteSubscribers?.receive(update, from!);
      break;
    }
    case RelayTopic.script: {
      const [source] = copies;
      if (source) receiveScript(source, undefined, scripts);
      break;
    }
    case RelayTopic.readerScript: {
      const [source, owner] = copies;
      if (source && owner?.length) receiveScript(source, owner, scripts);
      break;
    }
    case RelayTopic.publish:
    case RelayTopic.publishShard: {
      const [channel, payload, encodedRevision] = copies;
      if (!channel || !payload) break;
      const kind = topic === RelayTopic.publish ? 'channel' : 'shard';
      const revision = encodedRevision ? new ByteReader(encodedRevision).varint() : 0;
      publisher.deliver({ kind, revision, channel, payload });
      break;
    }
    case RelayTopic.masterName: {
      const [role, name, tenant] = copies;
      if (role && name && textOf(role) === masters.role) masters.addName(textOf(name), tenant?.[0]);
      break;
    }
  }
}

/** Polling interval for readiness and redirects. Without clients, nothing else would notice that the node is ready. */
const pollIntervalMs = 250;
/** An incomplete command is rejected after one to two such intervals without input. */
const stallCheckIntervalMs = 30_000;

/**
 * Serves RESP2 and RESP3 on sockets that the caller has accepted. Also checks for stalled clients, redirects clients
 * while the node drains, and closes the connections or hands them to the next node at shutdown.
 */
export class RespApi {
  readonly #options: RespApiOptions;
  readonly #server: RespServer;
  readonly #clients = new Map<number, RespClient>();
  /** Maps each connection to a function that detaches it from this node and returns its socket. */
  readonly #connections = new Map<RespConnection, () => Socket>();
  /** Set by `keepConnections`. `close` then hands the sockets over instead of closing them. */
  #onSocketDetached: ((socket: Socket) => void) | undefined;
  readonly #mainThreadListeners: ((isRequired: boolean) => void)[] = [];
  readonly #clock: Clock;
  readonly #stopReadinessPoll: () => void;
  readonly #stopListening: () => void;
  readonly #restoreSettings: () => void;
  #stopStallChecks: (() => void) | undefined;
  #stopRedirecting: (() => void) | undefined;
  #nextId: number;
  /**
   * Set once shutdown interrupts a transaction. New connections are then closed, because the client would reconnect and
   * continue without its WATCH or MULTI.
   */
  #hasInterruptedTransaction = false;

  constructor(options: RespApiOptions) {
    const server = createRespServer(options, this.#clients);
    this.#options = options;
    this.#server = server;
    this.#nextId = server.firstClientId;
    this.#clock = options.clock;
    // Only a cache with a task link has peers across a network. Links within one process never fail.
    if (server.hasCache && server.cache.tasks) server.remoteSubscribers?.start();
    this.#stopListening = server.serving.listen(() => {
      applyServingState(server);
      this.#reportMainThreadRequired();
    });
    this.#restoreSettings = captureSettings(server);
    this.#stopReadinessPoll = this.#clock.every(pollIntervalMs, () => {
      if (!server.serving.isLoading) this.#stopReadinessPoll();
    });
  }

  /** For simulations, which add clients without a socket. */
  get shared(): { readonly server: RespServer; readonly clients: Map<number, RespClient> } {
    return { server: this.#server, clients: this.#clients };
  }

  get connections(): number {
    return this.#clients.size;
  }

  /**
   * Adds a listener that is told whether the main thread needs to see every command. That is the case during CLIENT
   * PAUSE or MONITOR, and while commands must wait or fail.
   */
  onMainThreadRequired(listener: (isRequired: boolean) => void): void {
    this.#mainThreadListeners.push(listener);
    this.#server.pause.onChange = this.#reportMainThreadRequired;
    this.#server.monitors.onChange = this.#reportMainThreadRequired;
    this.#reportMainThreadRequired();
  }

  readonly #reportMainThreadRequired = (): void => {
    const { monitors, pause, serving } = this.#server;
    for (const listener of this.#mainThreadListeners)
      listener(pause.isOn || monitors.isOn || serving.admit('command', 'failover') !== 'run');
  };

  /** Adds command and error counts from other threads to the statistics. */
  addThreadCounts(commands: number, errors: Iterable<readonly [name: string, count: number]>): void {
    this.#server.commands += commands;
    const errorCounts = this.#server.accounting.errors;
    for (const [name, count] of errors) errorCounts.set(name, (errorCounts.get(name) ?? 0) + count);
  }

  /**
   * Creates the API for the Sentinel port. It has its own clients and subscriptions, and no access to data. It receives
   * only master names from other nodes.
   */
  createSentinelApi(): RespApi {
    const { data, relay: mainRelay } = this.#options;
    const relay: RespRelay = {
      send: (message) => mainRelay.send(message),
      queryAll: async () => [],
      onMessage: () => {},
      onQuery: () => [],
    };
    const { onMessage } = mainRelay;
    mainRelay.onMessage = (message, from) => {
      onMessage(message, from);
      if (message.topic === RelayTopic.masterName) relay.onMessage(message);
    };
    const write = (): Promise<never> => Promise.reject(new DcacheError('unsupported', 'a Sentinel has no data'));
    const noData = { usage: data.usage, eviction: data.eviction, nowMs: () => data.nowMs(), write };
    return new RespApi({
      ...this.#options,
      role: 'sentinel',
      data: noData,
      engine: undefined,
      relay,
      confirmLeader: this.#server.confirmLeader,
    });
  }

  /** Serves a connection in the given role. Sets the socket's `respConnection` field if it has one. */
  accept(socket: Socket & { respConnection?: unknown }, role: RespRole = this.#server.role): RespClient {
    const client = this.#open(socket, role);
    if (this.#hasInterruptedTransaction) client.end();
    return client;
  }

  /**
   * Serves the commands of one HTTP request. It cannot continue an earlier transaction, so a shutdown lets it finish.
   */
  acceptHttpRequest(socket: Socket, caller?: Caller): void {
    const client = this.#open(socket, 'mixed');
    client.isHttpRequest = true;
    client.caller = caller;
  }

  #open(socket: Socket & { respConnection?: unknown }, role: RespRole): RespClient {
    const connection = new RespConnection(socket, this.#nextId++, this.#server);
    const { client } = connection;
    client.role = role;
    if ('respConnection' in socket) socket.respConnection = connection;
    this.#server.accepted++;
    this.#clients.set(client.id, client);
    this.#stopStallChecks ??= this.#clock.every(stallCheckIntervalMs, () => {
      for (const openConnection of this.#connections.keys()) openConnection.endIfStalled();
    });
    const unregisterClient = (): void => {
      this.#clients.delete(client.id);
      this.#server.subscriptions.deleteAll(client);
      this.#server.tracking.stop(client);
      this.#server.monitors.delete(client);
      client.debugger?.close();
    };
    // After QUIT, the client may leave its side open.
    socket.once('finish', unregisterClient);
    const remove = (): Socket => {
      this.#server.traffic.addClosedConnection(client.transferredBytes());
      unregisterClient();
      this.#connections.delete(connection);
      client.releaseToken();
      if (this.#connections.size === 0) {
        this.#stopStallChecks?.();
        this.#stopStallChecks = undefined;
      }
      return socket.off('finish', unregisterClient).off('close', remove);
    };
    socket.once('close', remove);
    this.#connections.set(connection, remove);
    socket.resume();
    return client;
  }

  /** Starts redirecting Redis Cluster clients to the leader. Call when the node begins to drain. */
  redirectClients(): void {
    this.#stopRedirecting ??= this.#clock.every(pollIntervalMs, () => updateSuccessor(this.#server));
  }

  /** Call before `close` if another node takes over in this process. Pass the detached sockets to its `accept`. */
  keepConnections(onDetached: (socket: Socket) => void): void {
    this.#onSocketDetached = onDetached;
  }

  /** For tests: ends pauses and blocking commands, clears scripts and restores settings. Connections stay open. */
  reset(): void {
    const server = this.#server;
    server.pause.end();
    for (const client of this.#clients.values()) client.waiting?.unblock();
    server.scripts.cache.clear();
    server.accounting.reset();
    server.commands = 0;
    this.#restoreSettings();
  }

  /**
   * Closes each connection after its pending replies and open transaction. A client that is still receiving a SYNC copy
   * is disconnected immediately, because a partial copy is useless. After `keepConnections`, hands the connections over
   * to the next node instead, where possible.
   */
  close(): void {
    this.#stopReadinessPoll();
    this.#stopRedirecting?.();
    // Keep the field set, so that a later `redirectClients` starts no timer.
    this.#stopRedirecting = () => {};
    this.#server.masters.close();
    this.#stopListening();
    this.#server.remoteSubscribers?.stop();
    this.#server.metrics.frequencies.stop();
    const onDetached = this.#onSocketDetached;
    for (const [connection, remove] of this.#connections) {
      const { client } = connection;
      if (isBehindWithCopy(client)) connection.destroy();
      if (client.debugger) {
        client.end();
        continue;
      }
      if (!onDetached || client.isHttpRequest) {
        connection.dismiss();
        continue;
      }
      // Disconnect these clients so that they know they may have missed messages.
      if (client.isSubscribed || client.tracking || this.#server.monitors.has(client)) client.dismiss();
      connection.move(() => onDetached(remove()));
    }
  }

  /** Call some time after `close` to disconnect clients that are still in a transaction or have reconnected. */
  closeIdle(): void {
    if (this.#onSocketDetached) return;
    for (const connection of this.#connections.keys()) {
      const { client } = connection;
      if (client.isHttpRequest) continue;
      this.#hasInterruptedTransaction ||= connection.checkOpenTransaction();
      client.end();
    }
  }
}
