import type { Clock } from '#base';
import type { FixedHeader } from './core/header-encoder.ts';

const contentType: FixedHeader = { name: 'content-type', value: 'application/grpc' };

/** Caches the headers shared by all responses within the same second. Every response has a Date (RFC 9110 §6.6.1). */
export class SharedHeaders {
  readonly #clock: Clock;
  #second = Number.NaN;
  #httpHeaders: readonly FixedHeader[] = [];
  #grpcHeaders: readonly FixedHeader[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the current headers for a plain HTTP response. */
  forHttp(): readonly FixedHeader[] {
    this.#refresh();
    return this.#httpHeaders;
  }

  /** Returns the current headers for a gRPC response. */
  forGrpc(): readonly FixedHeader[] {
    this.#refresh();
    return this.#grpcHeaders;
  }

  #refresh(): void {
    const second = Math.floor(this.#clock.wallMs() / 1_000);
    if (second === this.#second) return;
    this.#second = second;
    const date = { name: 'date', value: new Date(second * 1_000).toUTCString() };
    this.#httpHeaders = [date];
    this.#grpcHeaders = [contentType, date];
  }
}
