import { Flag, Setting, u32 } from './frame.ts';
import { protocolError, wrongSize } from './http2-error.ts';
import type { Sender } from './sender.ts';
import type { Stream } from './stream.ts';

/** A setting consists of a 16-bit identifier and a 32-bit value. */
const settingBytes = 6;
const pingPayloadBytes = 8;
/** The last stream ID and the error code. */
const minGoAwayBytes = 8;

/** Handles the frames that concern the whole connection: SETTINGS, PING and GOAWAY (RFC 9113 §6.5, §6.7, §6.8). */
export class ControlFrames<Owner> {
  /** Whether the peer's first SETTINGS frame has arrived. On a server, an acknowledgement counts too. */
  hasSettings = false;
  /** The maximum number of concurrent streams that the peer allows this side to open. */
  maxStreams: number = Number.POSITIVE_INFINITY;
  /** Number of SETTINGS and PING frames that this side has acknowledged. */
  acknowledgements = 0;
  readonly #isClient: boolean;
  readonly #sender: Sender<Owner>;
  readonly #openStreams: () => Iterable<Stream<Owner>>;

  constructor(role: 'client' | 'server', sender: Sender<Owner>, openStreams: () => Iterable<Stream<Owner>>) {
    this.#isClient = role === 'client';
    this.#sender = sender;
    this.#openStreams = openStreams;
  }

  onSettings(flags: number, streamId: number, bytes: Uint8Array, start: number, end: number): void {
    if (streamId !== 0) throw protocolError('SETTINGS must use stream 0');
    const length = end - start;
    if ((flags & Flag.ack) !== 0) {
      if (length !== 0) throw wrongSize('SETTINGS with ACK', length);
      // A client must know the server's limits before it opens a stream.
      if (this.#isClient && !this.hasSettings) throw protocolError('the first SETTINGS frame is an acknowledgement');
      this.hasSettings = true;
      return;
    }
    if (length % settingBytes !== 0) throw wrongSize('SETTINGS', length);
    for (let at = start; at < end; at += settingBytes)
      this.#onSetting((bytes[at]! << 8) | bytes[at + 1]!, u32(bytes, at + 2));
    this.hasSettings = true;
    this.acknowledgements++;
    this.#sender.acknowledgeSettings();
    // A larger initial window may have unblocked streams.
    this.#sender.flushAll();
  }

  onPing(flags: number, streamId: number, payload: Uint8Array): void {
    if (streamId !== 0) throw protocolError('PING must use stream 0');
    if (payload.length !== pingPayloadBytes) throw wrongSize('PING', payload.length);
    if ((flags & Flag.ack) !== 0) return;
    this.acknowledgements++;
    this.#sender.ping(Flag.ack, payload);
  }

  checkGoAway(streamId: number, length: number): void {
    if (streamId !== 0) throw protocolError('GOAWAY must use stream 0');
    if (length < minGoAwayBytes) throw wrongSize('GOAWAY', length);
  }

  #onSetting(setting: number, value: number): void {
    switch (setting) {
      case Setting.headerTableSize:
        return this.#sender.setTableLimit(value);
      case Setting.enablePush:
        if (value > 1) throw protocolError(`SETTINGS_ENABLE_PUSH must be 0 or 1, got ${value}`);
        if (value === 1 && this.#isClient) throw protocolError('a server must not set SETTINGS_ENABLE_PUSH to 1');
        return;
      case Setting.maxConcurrentStreams:
        this.maxStreams = value;
        return;
      case Setting.initialWindowSize:
        return this.#sender.setStreamWindow(value, this.#openStreams());
      case Setting.maxFrameSize:
        return this.#sender.setFrameBytes(value);
      default:
        // Unknown settings must be ignored (RFC 9113 §6.5.2).
        return;
    }
  }
}
