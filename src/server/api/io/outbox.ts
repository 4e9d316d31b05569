/** Sends the messages of one event loop turn together. */
export class Outbox<Message> {
  readonly #post: (messages: readonly Message[]) => void;
  readonly #beforeFlush: () => void;
  #messages: Message[] = [];
  #isScheduled = false;

  /** `beforeFlush` is called just before each batch is sent, and may add messages. */
  constructor(post: (messages: readonly Message[]) => void, beforeFlush: () => void = () => {}) {
    this.#post = post;
    this.#beforeFlush = beforeFlush;
  }

  add(message: Message): void {
    this.#messages.push(message);
    this.schedule();
  }

  /** Schedules a flush for the end of this event loop turn, even if no message has been queued yet. */
  schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#beforeFlush();
      this.#isScheduled = false;
      const messages = this.#messages;
      this.#messages = [];
      if (messages.length > 0) this.#post(messages);
    });
  }
}

/** A view is posted without compacting if its buffer exceeds it by at most this many bytes. */
const maxSlackBytes = 1_024;

/** Copies a small view of a large buffer, because posting it to another thread would clone the whole buffer. */
export function compact(bytes: Uint8Array): Uint8Array {
  return bytes.buffer.byteLength <= bytes.byteLength + maxSlackBytes ? bytes : new Uint8Array(bytes);
}
