import type { Socket } from 'node:net';
import { type Logger, settingName } from '#base';

/** How long a process needs to announce itself to a new host. It looks for the host ten times per second. */
const announcementMs = 1_000;

/** The command with which a process without the password tests the host, before it announces itself. */
export const probeCommand = '*1\r\n$4\r\nPING\r\n';

export const waiverWarning = (): string =>
  `the password is not enforced while the data directory is shared with a process that runs version 0.12.0 or turns ${settingName('require-password')} off`;

/**
 * Decides whether the hosted node enforces its generated password (docs/design/embedded.md#the-generated-password).
 * The password is waived while the data directory is shared with a process that does not know it: one with
 * `requirePassword: false`, or one of version 0.12.0.
 */
export class PasswordGate {
  readonly value: string;
  /** Called when the password is enforced again. Connections that have not sent it must then be closed. */
  onEnforced: () => void = () => {};
  readonly #logger: Logger;
  #waiverCount = 0;
  /** Set while a process without the password may be about to announce itself. */
  #expectation: NodeJS.Timeout | undefined;
  /** Passes on the connections that are waiting for that announcement. */
  #waiting: (() => void)[] = [];

  constructor(password: string, logger: Logger) {
    this.#logger = logger;
    this.value = password;
  }

  get isWaived(): boolean {
    return this.#waiverCount > 0;
  }

  /** Waives the password until `socket` closes. The caller must have verified that it can read the data directory. */
  waiveFor(socket: Socket): void {
    if (this.#waiverCount++ === 0) this.#logger.warn({}, waiverWarning());
    socket.once('close', () => {
      if (--this.#waiverCount === 0) this.onEnforced();
    });
    this.#release();
  }

  /** Briefly delays connections without the password, because they may come from a process that is still unknown. */
  expectWaiver(): void {
    this.#expectation ??= setTimeout(() => this.#release(), announcementMs);
  }

  /** Passes a client's connection to `accept`, after any delay from `expectWaiver`. */
  admit(socket: Socket, accept: (socket: Socket) => void): void {
    if (!this.#expectation || this.isWaived) return accept(socket);
    peek(socket, (text) => {
      // gRPC clients send the password only after the HTTP/2 preface.
      if (!this.#expectation || text.includes(this.value) || text.startsWith('PRI ')) accept(socket);
      else this.#waiting.push(() => socket.destroyed || accept(socket));
    });
  }

  /** Like `admit`, but replies to `probeCommand`, whose sender would give up on an error. */
  admitProcess(socket: Socket, accept: (socket: Socket) => void): void {
    peek(socket, (text) => {
      if (text !== probeCommand) return this.admit(socket, accept);
      socket.read();
      socket.write('+PONG\r\n');
      this.expectWaiver();
      accept(socket);
    });
  }

  #release(): void {
    clearTimeout(this.#expectation);
    this.#expectation = undefined;
    for (const accept of this.#waiting.splice(0)) accept();
  }
}

/** Passes the first input of a socket to `onText`, and leaves the socket paused with that input unread. */
export function peek(socket: Socket, onText: (text: string) => void): void {
  const onEnd = (): void => void socket.destroy();
  socket.once('end', onEnd).once('data', (bytes: Buffer) => {
    socket.off('end', onEnd).pause().unshift(bytes);
    onText(bytes.toString('latin1'));
  });
  socket.resume();
}
