import { createHmac, randomUUID } from 'node:crypto';
import type { Socket } from 'node:net';
import { hostname } from 'node:os';
import type { MessagePort } from 'node:worker_threads';
import type { CredentialsProvider } from '#backup';
import { hostLimits, isLoopback, type Logger, parseAddress, pause, StartError, settingName, systemClock } from '#base';
import { isInOtherContainer } from '#base/data-directory';
import {
  announcedAddress,
  bindAvoiding,
  nodeIdForAddress,
  Server,
  SupersededError,
  type WrittenOptions,
} from '#server/embedding/worker';
import { ClientListener } from './client-listener.ts';
import type { GeneratedPassword } from './generated-password.ts';
import { HostedNode, type HostedPorts } from './hosted-node.ts';
import { EventFeed, followEvents } from './node-events.ts';
import { backupIdOf, nodeOptionsOf } from './node-options.ts';
import { connectToOwner, negotiateWith } from './owner-link.ts';
import { ownerQueryHandler, type QueryHandler, queryHandlerOf } from './queries.ts';
import type { FromWorker, NodeEvent, NodeQuery, ResolvedOptions } from './resolved-options.ts';
import { SharedDirectory } from './shared-directory.ts';
import { checkNotSuperseded, markSuperseded } from './superseded-directory.ts';

/** Polling intervals for the readiness of this process's node, and of a node that another process hosts. */
const readyPollMs = 10;
const ownerPollMs = 100;
/** After this time, a process logs that it is waiting for another process. */
const warnAfterMs = 5_000;

/**
 * Runs in each process's worker thread. It either hosts the node, or relays clients to the hosting process (the owner
 * of the data directory) and takes over when that process exits.
 */
export class Instance {
  readonly #config: ResolvedOptions;
  readonly #logger: Logger;
  /** Sends a message to the application's thread. */
  readonly #report: (report: FromWorker) => void;
  readonly #credentials: CredentialsProvider | undefined;
  readonly #application: MessagePort;
  readonly #password: GeneratedPassword;
  readonly #clientListener: ClientListener;
  /** Aborted when serving must end: after `stop` has drained the clients, or on a fatal error. */
  readonly #shutdown = new AbortController();
  readonly #shutdownStarted = new Promise<void>((resolve) =>
    this.#shutdown.signal.addEventListener('abort', () => resolve()),
  );
  readonly #events = new EventFeed();
  readonly #startedAtMs = Date.now();
  /** Identifies the owner whose events this process is subscribed to, by the random key of its query port. */
  #subscribedQueryKey: string | undefined;
  #lockWarningTimer: NodeJS.Timeout | undefined;
  /** The first fatal error, with which `run` rejects. */
  #failure: Error | undefined;
  /** Whether this process has reported `ready`, either as the host or as a relay. */
  #hasServed = false;
  /** Whether `data-lost` is pending. It is delayed until after startup, when the application can add a listener. */
  #isDataLossPending = false;
  /** Set by `stop`. Clients are still served until `#shutdown` is aborted. */
  #isStopRequested = false;
  /** Whether the application is handling a termination signal; see `expectKill`. */
  #expectsKill = false;
  /** Whether the application crashed without being asked to stop; see `noteCrash`. */
  #expectsRestart = false;
  #server: Server | undefined;
  /** Undefined while no node is serving this process. */
  #queryHandler: QueryHandler | undefined;

  constructor(
    config: ResolvedOptions,
    logger: Logger,
    report: (report: FromWorker) => void,
    application: MessagePort,
    password: GeneratedPassword,
    credentials?: CredentialsProvider,
  ) {
    this.#password = password;
    this.#credentials = credentials;
    this.#config = config;
    this.#application = application;
    this.#logger = logger;
    this.#report = report;
    this.#clientListener = new ClientListener(config.secret, logger);
    this.#clientListener.acceptTls(config);
  }

  /** Serves until `stop`. Rejects if the node cannot start or continue. */
  async run(): Promise<void> {
    try {
      const directory = await SharedDirectory.open(this.#config);
      if (!directory && this.#config.fsync)
        this.#logger.warn(
          {},
          `${settingName('fsync')} has no effect, because the data is only in memory; ` +
            `set ${settingName('data-dir')} to store it on disk`,
        );
      await (directory ? this.#hostOrRelay(directory) : this.#runNode(undefined));
    } finally {
      this.#clientListener.close();
    }
    if (this.#failure) throw this.#failure;
  }

  /**
   * Stops once the clients have disconnected or `drainMs` has passed. Until then, this process may still take over the
   * node.
   */
  stop(drainMs: number): void {
    this.#isStopRequested = true;
    this.#server?.prepareStop();
    void this.#clientListener.drain(drainMs).then(() => this.#shutdown.abort());
  }

  /** Prepares for being killed, because the application is handling a signal and may never call `stop`. */
  expectKill(): void {
    this.#expectsKill = true;
    this.#server?.expectKill();
  }

  /**
   * Records that the application is exiting with an error. Unless it was asked to stop, its supervisor will restart it.
   */
  noteCrash(): void {
    this.#expectsRestart = !this.#expectsKill;
  }

  /** Returns the node's status or metrics as text, or undefined if no node responds. */
  async handleQuery(query: NodeQuery): Promise<string | undefined> {
    return this.#queryHandler?.(query).catch(() => undefined);
  }

  /** Relays to the directory's owner until this process gets the lock, and then hosts the node. */
  async #hostOrRelay(directory: SharedDirectory): Promise<void> {
    const { signal } = this.#shutdown;
    this.#clientListener.preferredPort = await directory.rememberedPort();
    while (!signal.aborted) {
      // Use a timer, because each attempt takes seconds if the owning process is frozen.
      this.#lockWarningTimer ??= setTimeout(() => this.#warnAboutLock(directory), warnAfterMs);
      const release = await directory.lock();
      if (release) {
        this.#cancelLockWarning();
        return this.#runNode(directory).finally(release);
      }
      if (!(await this.#relayToOwner(directory))) await pause(systemClock, ownerPollMs, signal);
    }
  }

  #warnAboutLock({ path }: SharedDirectory): void {
    this.#logger.warn(
      {},
      `waiting for the lock on ${path}, held by a process that is starting, stopping or suspended; ` +
        `processes with the same ${settingName('data-dir')} share one node. Sharing across containers requires ` +
        'the same user, and a volume that supports Unix sockets',
    );
  }

  #cancelLockWarning(): void {
    clearTimeout(this.#lockWarningTimer);
    this.#lockWarningTimer = undefined;
  }

  /** Emits an event in this process and in the others that share its data directory. */
  #emit(event: NodeEvent): void {
    this.#report(event);
    this.#events.publish(event);
  }

  /**
   * Reports lost writes. `data-lost` is the public event, which every process receives. `writes-lost` is internal, and
   * makes `dcache run` exit with an error if the loss happens during this process's shutdown.
   */
  #onWritesLost(): void {
    if (this.#isStopRequested) this.#report({ kind: 'writes-lost' });
    this.#emit({ kind: 'data-lost' });
  }

  /** Relays clients to the hosting process until it stops. Returns false if no other process is serving. */
  async #relayToOwner(directory: SharedDirectory): Promise<boolean> {
    const { secret, port } = this.#config;
    const owner = await directory.readOwner();
    if (!owner || !(await this.#password.adoptFrom(owner))) return false;
    const link = await connectToOwner(owner, secret ?? this.#password.value);
    if (!link) return false;
    if (!(await negotiateWith(owner, this.#config, directory.path, this.#logger))) {
      link.close();
      return false;
    }
    this.#cancelLockWarning();
    // `questions` is the owner file's name for the port on which the owner serves queries and events.
    const queryPort = owner.questions;
    // The owner has opened any fixed port for us, unless it is in another container.
    const clientPort = isInOtherContainer(owner)
      ? await this.#clientListener.open(port, this.#config.host)
      : port || (await this.#clientListener.open(0));
    const serving = this.#serve(clientPort, link.relay, ownerQueryHandler(queryPort), link.closed);
    // The subscription outlasts the link, which a node closes when it enters or leaves standby.
    if (queryPort.key !== this.#subscribedQueryKey) followEvents(queryPort, this.#startedAtMs, this.#report);
    this.#subscribedQueryKey = queryPort.key;
    await serving;
    link.close();
    return true;
  }

  /** Hosts the node in this process until the shutdown. */
  async #runNode(directory: SharedDirectory | undefined): Promise<void> {
    const { host } = this.#config;
    const { signal } = this.#shutdown;
    if (directory) await checkNotSuperseded(directory.path);
    const nodePorts = [parseAddress(gossipAddress(this.#config))?.port, this.#config.streamPort];
    // Open the port before joining a cluster, because it may be in use.
    const port = await bindAvoiding('127.0.0.1', this.#config.port, nodePorts, () =>
      this.#clientListener.open(this.#config.port, host),
    );
    const password = await this.#password.claim(directory?.path);
    const server = this.#createServer(directory, password);
    this.#server = server;
    const hostedNode = new HostedNode(server, this.#clientListener, this.#events, password);
    if (this.#isStopRequested) server.prepareStop();
    else if (this.#expectsKill) server.expectKill();
    let serverStopped: Promise<void> | undefined;
    const stopServer = (): Promise<void> => {
      // Leave the cluster even with a data directory, because this instance may never return. Stop without leaving only
      // if the node has failed or should remain a voter.
      serverStopped ??= this.#failure || this.#shouldRemainVoter(server) ? server.stop() : server.leave();
      return serverStopped;
    };
    // Stopping the server also interrupts a startup that is waiting for other nodes.
    void this.#shutdownStarted.then(stopServer).catch(() => {});
    try {
      await server.start();
      while (!server.isReady && !signal.aborted) await pause(systemClock, readyPollMs);
      if (signal.aborted) return;
      const ports = await hostedNode.open(this.#config, port);
      if (directory) await this.#announce(directory, port, ports);
      await this.#serve(port, hostedNode.accept, queryHandlerOf(server), this.#shutdownStarted);
      hostedNode.close();
      await directory?.removeOwnerFiles();
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      if (directory && this.#failure instanceof SupersededError) await markSuperseded(directory.path, this.#failure);
      // Free any fixed port for the directory's next owner.
      await stopServer().finally(() => {
        this.#clientListener.close();
        hostedNode.destroy();
      });
    }
  }

  /** Creates the node, and connects its callbacks to this process's events. `ServerContext` documents the options. */
  #createServer(directory: SharedDirectory | undefined, password: string | undefined): Server {
    const { secret, otherSecrets } = this.#config;
    const fail = (error: Error): void => {
      this.#failure ??= error;
      this.#shutdown.abort();
    };
    return new Server(serverOptions(this.#config, directory), {
      logger: this.#logger,
      application: this.#application,
      namesFlags: true,
      loadsOnDemand: true,
      // Keep gRPC clients from discovering the RPC ports, where they would send the secret without TLS.
      hidesAddresses: (worksWithoutAddresses) =>
        secret !== undefined &&
        usesNetwork(this.#config) &&
        (worksWithoutAddresses || this.#clientListener.requiresTls),
      refusesPlainClients: () => this.#clientListener.requiresTls,
      defaultEviction: 'none',
      followsOptions: true,
      isForOneBoot: directory?.isForOneBoot ?? false,
      yieldsToOlderCluster: true,
      ...(secret === undefined
        ? {}
        : { token: secret, otherTokens: otherSecrets, otherKeys: otherSecrets.map(gossipKey) }),
      password,
      onUnauthenticated: () => this.#password.explainRejection(),
      // The `#hasServed` checks skip events during startup, when the application cannot have a listener yet.
      onDataLost: () => {
        if (this.#hasServed) this.#onWritesLost();
      },
      backup: {
        usesDiscovery: this.#config.discovery !== undefined,
        holdsClients: true,
        hasServed: this.#hasServed,
        credentials: this.#credentials,
        onStatus: (status) => this.#emit({ kind: 'backup', status }),
        onHandedOver: () => {
          if (this.#hasServed) this.#emit({ kind: 'handed-over' });
        },
        onResumed: () => {
          if (this.#hasServed) this.#emit({ kind: 'resumed' });
        },
        // If there is a data directory, the writes are not lost: they are uploaded on the next start.
        onFinalUploadFailed: () => {
          if (this.#config.dataDir === undefined) this.#report({ kind: 'writes-lost' });
        },
        onWritesLost: () => {
          if (this.#hasServed) this.#onWritesLost();
          else this.#isDataLossPending = true;
        },
      },
      onFatal: fail,
      onLeft: () => fail(new StartError('left', "the node left its cluster at a client's request")),
    });
  }

  /** Tells the other processes that share the directory how to reach the node. */
  async #announce(directory: SharedDirectory, clientPort: number, ports: HostedPorts): Promise<void> {
    if (this.#config.port === 0) await directory.rememberPort(clientPort);
    await directory.writeOwnerFile({
      ...ports,
      pid: process.pid,
      listen: this.#config.listen,
      backupId: backupIdOf(this.#config),
      options: nodeOptionsOf(this.#config),
    });
  }

  /**
   * Whether to remain a voter after the application crashed, so that any majority of the disks can restart the cluster.
   * The node still leaves if the others need that to continue, or if it is a surplus instance, such as a failed
   * deployment or a one-off command.
   */
  #shouldRemainVoter(server: Server): boolean {
    const { dataDir, discovery, expect = 0 } = this.#config;
    if (!this.#expectsRestart || !dataDir || discovery) return false;
    const expectedVoterCount = Number(expect) || 3;
    const voterCount = server.servers().filter(({ voteStatus }) => voteStatus === 'Voter').length;
    // With fewer than three voters, the others have no majority without this node.
    return voterCount >= 3 && voterCount <= expectedVoterCount;
  }

  /** Routes clients and queries to a node until `until` resolves or the shutdown starts. Reports `ready` once. */
  async #serve(
    port: number,
    accept: (socket: Socket) => void,
    queryHandler: QueryHandler,
    until: Promise<void>,
  ): Promise<void> {
    this.#clientListener.routeTo(accept);
    this.#queryHandler = queryHandler;
    if (!this.#hasServed) this.#report({ kind: 'ready', port, generatedPassword: this.#password.value });
    if (!this.#hasServed && this.#isDataLossPending) this.#emit({ kind: 'data-lost' });
    this.#hasServed = true;
    await Promise.race([until, this.#shutdownStarted]);
    this.#clientListener.routeTo(undefined);
    this.#queryHandler = undefined;
  }
}

/** Returns the bind address for gossip. A standalone node uses a free loopback port. */
function gossipAddress({ listen, discovery, advertise }: ResolvedOptions): string {
  return listen ?? (discovery ? defaultListen(advertise) : '127.0.0.1:0');
}

/** Whether the node's peers or clients can be on other machines. */
function usesNetwork({ listen, discovery, advertise, host }: ResolvedOptions): boolean {
  if (discovery || advertise || host) return true;
  return listen !== undefined && !isLoopback(parseAddress(listen)!.host);
}

/** Translates the embedded options to the server's options. */
function serverOptions(config: ResolvedOptions, directory: SharedDirectory | undefined): WrittenOptions {
  const { advertise, peers, expect = 1, secret, streamPort = 0, maxBytes, readConsistency = 'linearizable' } = config;
  const isAlone = config.listen === undefined && !config.discovery;
  const addr = gossipAddress(config);
  // A key that no other node has keeps other users of the machine from joining a standalone node to copy its data.
  const peerSecret = secret ?? randomUUID();
  // Containers can share a host name and port. With discovery, pass port 0 to get a random ID.
  const id = nodeIdForAddress(config.discovery ? '0.0.0.0:0' : addr);
  return {
    resp: true,
    // A sole member's lease does not depend on clocks, so its reads are linearizable without a Raft round.
    readConsistency: isAlone && readConsistency === 'linearizable' ? 'lease' : readConsistency,
    http: config.http ?? false,
    id: directory ? directory.readOrCreateNodeId(hostname().slice(0, 64)) : id,
    addr,
    rpcPort: streamPort,
    join: peers,
    bootstrapExpect: expect,
    ...(config.eviction && { eviction: config.eviction }),
    notifyKeyspaceEvents: config.notifyKeyspaceEvents ?? '',
    maxValueBytes: hostLimits().request.embeddedValueBytes,
    // Keep the watch buffer small, because only HTTP and gRPC clients use it.
    watchBytes: '256kb',
    ...(directory && {
      inMemory: false,
      dataDir: directory.path,
      fsync: config.fsync ?? (directory.isTemporary ? 'everysec' : 'always'),
    }),
    // Remove failed instances quickly. They rarely return, and until then a lone survivor must sync every write.
    ...(config.discovery && { removeFailedAfterMs: 10_000 }),
    ...passedOptions(config),
    ...(advertise === undefined ? {} : { advertise }),
    ...(maxBytes === undefined ? {} : { maxBytes }),
    encrypt: gossipKey(peerSecret),
  };
}

/**
 * Returns the default `listen` address with discovery. It uses a free port, so instances on one machine never collide.
 */
function defaultListen(advertise: string | undefined): string {
  const advertisedAddress = advertise || announcedAddress();
  if (advertisedAddress === undefined) return '127.0.0.1:0';
  const isIpv6 = /:.*:/.test(advertisedAddress);
  return isIpv6 ? '[::]:0' : '0.0.0.0:0';
}

/** Returns the options that are passed through unchanged to the server, which validates them. */
function passedOptions(config: ResolvedOptions): WrittenOptions {
  const isPassed = (name: string): boolean =>
    name.startsWith('backup') || ['scriptTimeoutMs', 'clientMemory', 'skipEntry', 'metricsToken'].includes(name);
  return Object.fromEntries(Object.entries(config).filter(([name, value]) => isPassed(name) && value !== undefined));
}

/** Derives the gossip encryption key from the shared secret. */
function gossipKey(secret: string): string {
  return createHmac('sha256', secret).update('gossip key').digest('base64');
}
