import { connect, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import type { QuestionPort } from '#base/data-directory';
import type { NodeEvent } from './resolved-options.ts';

/** Periodic `backup` events are dropped for a subscriber with this backlog. Other events are rare and always sent. */
const maxUnreadBytes = 65_536;

/** Streams a node's events, as JSON lines, to the other processes that share its data directory. */
export class EventFeed {
  /** The latest event of each kind, oldest first, for processes that were still connecting. */
  readonly #latest = new Map<NodeEvent['kind'], { readonly atMs: number; readonly line: string }>();
  readonly #subscribers = new Set<Socket>();

  publish(event: NodeEvent): void {
    const line = `${JSON.stringify(event)}\n`;
    this.#latest.delete(event.kind);
    this.#latest.set(event.kind, { atMs: Date.now(), line });
    for (const socket of this.#subscribers)
      if (event.kind !== 'backup' || socket.writableLength < maxUnreadBytes) socket.write(line);
  }

  /**
   * Sends all future events to `socket`. First replays the latest event of each kind, if it was published at or after
   * the wall clock time `sinceMs`.
   */
  subscribe(socket: Socket, sinceMs: number): void {
    this.#subscribers.add(socket);
    socket.once('end', () => socket.destroy()).once('close', () => this.#subscribers.delete(socket));
    for (const { atMs, line } of this.#latest.values()) if (atMs >= sinceMs) socket.write(line);
  }
}

/**
 * Subscribes to the hosting process's node events, starting from `sinceMs` and continuing until that node stops.
 * Connection errors and exceptions thrown by `onEvent` are ignored.
 */
export function followEvents({ port, key }: QuestionPort, sinceMs: number, onEvent: (event: NodeEvent) => void): void {
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  // Without the last word, a host of version 0.13.0 would stop enforcing its password.
  socket.write(`${key} events ${sinceMs} password\n`);
  createInterface({ input: socket })
    .on('error', () => {})
    .on('line', (line) => {
      try {
        onEvent(JSON.parse(line) as NodeEvent);
      } catch {
        // The hosting process died partway through a line.
      }
    });
}
