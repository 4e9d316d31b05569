import type { Socket } from 'node:net';
import { pause } from '#base';
import type { NodeContext } from '../api/context/node-context.ts';
import { type ServerContext, throwFatal } from '../api/context/server-context.ts';
import type { Restart } from '../backup/policy/failover-state.ts';
import { maxOutageMs } from '../serving/outage.ts';
import { WaitingClients } from '../serving/waiting-clients.ts';
import type { Platform } from './platform.ts';
import { ServerNode } from './server-node.ts';

/** Logged when the old log is moved aside and may contain writes that are missing from the backup. */
const recoveryAdvice =
  'It may have acknowledged writes that the current cluster is missing. To recover them, start a separate server ' +
  'on a copy of that directory, and copy the keys that you need (docs/runbooks/replaced-data.md)';

/** Interval for polling whether a former standby is ready, in milliseconds. */
const readyPollMs = 20;
/**
 * How long `hurryBackup` and `expectKill` stay in effect. This exceeds the time that hosts allow between SIGTERM and
 * SIGKILL, but is finite because an application may keep running after a signal.
 */
const killWindowMs = 600_000;

/**
 * Starts and stops the `ServerNode` of a process. When a standby is promoted or joins the cluster that took over, the
 * supervisor replaces the node with an empty one on the same ports (docs/design/failover.md). `Server` documents the
 * public methods.
 */
export class Supervisor {
  readonly #nodeContext: NodeContext;
  readonly #context: ServerContext;
  readonly #platform: Platform;
  readonly #waitingClients: WaitingClients;
  #node: ServerNode;
  /** The node that reports addresses and diagnostics. This remains the old node until its replacement has started. */
  #reportingNode: ServerNode;
  /** Resolves when the current node has started or failed to start. Undefined afterwards. */
  #startup: Promise<unknown> | undefined;
  /** The monotonic time at which `hurryBackup` expires. A replacement node inherits it. */
  #urgentUploadsUntilMs = Number.NEGATIVE_INFINITY;
  /** Cancels the `expectKill` timer. Set while the node is declining to be a voter. */
  #cancelKillTimer: (() => void) | undefined;
  #isStopping = false;
  #shutdown: Promise<void> | undefined;

  constructor(nodeContext: NodeContext, context: ServerContext, platform: Platform) {
    this.#nodeContext = nodeContext;
    this.#context = context;
    this.#platform = platform;
    this.#waitingClients = new WaitingClients(nodeContext.clock, maxOutageMs(nodeContext.settings));
    this.#node = this.#newNode(nodeContext, undefined);
    this.#reportingNode = this.#node;
  }

  get node(): ServerNode {
    return this.#node;
  }

  get reportingNode(): ServerNode {
    return this.#reportingNode;
  }

  start(): Promise<void> {
    return this.#trackStartup(this.#node.lifecycle.start());
  }

  hurryBackup(): void {
    this.#urgentUploadsUntilMs = this.#nodeContext.clock.monotonicMs() + killWindowMs;
    this.#node.member.backup?.uploadUrgentlyUntil(this.#urgentUploadsUntilMs);
  }

  expectKill(): void {
    this.hurryBackup();
    this.#cancelKillTimer?.();
    this.#cancelKillTimer = this.#nodeContext.clock.after(killWindowMs, () => {
      this.#cancelKillTimer = undefined;
      this.#announceKillExpectation();
    });
    this.#announceKillExpectation();
  }

  /** Tells the other nodes whether `expectKill` is currently in effect. */
  #announceKillExpectation(): void {
    const isTerminating = this.#cancelKillTimer !== undefined;
    this.#node.member.localNode.announce({ declinesVote: isTerminating, isTerminating });
  }

  prepareStop(): void {
    this.#isStopping = true;
    this.#node.member.backup?.prepareStop();
  }

  drain(): Promise<void> {
    this.prepareStop();
    return this.#node.lifecycle.drain();
  }

  stop(): Promise<void> {
    this.prepareStop();
    this.#waitingClients.close();
    this.#cancelKillTimer?.();
    this.#shutdown ??= Promise.all([this.#node.lifecycle.stop(), this.#startup]).then(() => {});
    return this.#shutdown;
  }

  leave(): Promise<void> {
    this.#node.leavesPermanently = true;
    return this.stop();
  }

  acceptRedisClient(socket: Socket, withHttp = false): void {
    if (this.#startup) void this.#startup.then(() => this.acceptRedisClient(socket, withHttp));
    else if (!socket.destroyed) this.#node.apiServer.acceptRedisClient(socket, withHttp);
  }

  #newNode(nodeContext: NodeContext, restart: Restart | undefined): ServerNode {
    const { onFatal = throwFatal } = this.#context;
    const onRestart = (next: Restart): void => {
      // No port is open during the replacement, so the process might otherwise exit.
      const release = this.#platform.keepAlive();
      this.#trackStartup(this.#replaceNode(next))
        .finally(release)
        .then(() => this.#finishReplacement(this.#node, next))
        .catch((error: Error) => {
          if (!this.#isStopping) onFatal(error);
        });
    };
    return new ServerNode(nodeContext, this.#context, {
      platform: this.#platform,
      restart,
      onRestart,
      waitingClients: this.#waitingClients,
      leave: () => this.leave(),
    });
  }

  /** Stops the current node, moves its log aside if it has one on disk, and starts an empty node in its place. */
  async #replaceNode(restart: Restart): Promise<void> {
    const { settings, clock, logger } = this.#nodeContext;
    await this.#startup;
    const oldNode = this.#node;
    const nextSettings = oldNode.replacementSettings(settings);
    await oldNode.lifecycle.stop();
    if (this.#isStopping) return;
    if (!settings.inMemory && oldNode.member.localNode.openLog.cluster !== undefined) {
      const directory = await this.#platform.setLogAside(settings.dataDir, restart.isSaved, clock.wallMs());
      const message = `moved the data of the replaced cluster to ${directory}`;
      if (restart.isSaved) logger.info({}, message);
      else logger.warn({}, `${message}. ${recoveryAdvice}`);
    }
    if (this.#isStopping) return;
    this.#node = this.#newNode({ ...this.#nodeContext, settings: nextSettings }, restart);
    this.#node.member.backup?.uploadUrgentlyUntil(this.#urgentUploadsUntilMs);
    this.#announceKillExpectation();
    await this.#node.lifecycle.start();
    this.#reportingNode = this.#node;
  }

  /** Frees the old node's memory, and reports that service has resumed once the replacement is ready. */
  async #finishReplacement({ member }: ServerNode, restart: Restart): Promise<void> {
    const { serving } = member.replica;
    const { clock, logger } = this.#nodeContext;
    // The old store is off-heap, so V8 would not collect it before the new store grows.
    this.#platform.freeUnused();
    while (!serving.checkReady() && !serving.isLeaving) await pause(clock, readyPollMs);
    if (serving.isLeaving) return;
    // Collect again, because the old node's requests and timers may have kept its store alive.
    this.#platform.freeUnused();
    // A new process is serving for the first time, so nothing has resumed.
    if (restart.isNewProcess) return;
    logger.warn({}, `this node is serving again, in cluster ${member.localNode.openLog.cluster}`);
    this.#context.backup?.onResumed?.();
  }

  /** Keeps `#startup` set until `start` has settled. Returns `start`. */
  #trackStartup(start: Promise<void>): Promise<void> {
    const startup = Promise.allSettled([start]).then(() => {
      if (this.#startup === startup) this.#startup = undefined;
    });
    this.#startup = startup;
    return start;
  }
}
