import { type ChannelOptions, experimental } from '@grpc/grpc-js';

const scheme = 'dcache';
const signalOption = 'dcache.signal';
/** Longer than the operating system tries to connect. `LinkCredentials` closes established connections. */
const attemptMs = 180_000;

/**
 * The target and options of a channel whose connection attempts end with `signal`. grpc-js cannot cancel a connection
 * attempt, so a host that drops packets would keep the process alive for minutes after `close`.
 */
export function abortableTarget(address: string, signal: AbortSignal): { target: string; options: ChannelOptions } {
  experimental.registerResolver(scheme, AbortableResolver);
  // A function, because grpc-js serializes the options for its log.
  return { target: `${scheme}:${address}`, options: { [signalOption]: () => signal } };
}

/** Follows `signal` for one attempt. A socket never removes its listener, so `signal` would keep each closed socket. */
function attemptSignal(signal: AbortSignal): AbortSignal {
  const attempt = new AbortController();
  const abort = (): void => {
    clearTimeout(timer);
    attempt.abort();
  };
  const timer = setTimeout(() => signal.removeEventListener('abort', abort), attemptMs).unref();
  signal.addEventListener('abort', abort, { once: true });
  return attempt.signal;
}

/** Adds the signal to each address of the DNS resolver. grpc-js passes an address to `net.connect` as its options. */
class AbortableResolver implements experimental.Resolver {
  readonly #dns: experimental.Resolver;

  constructor(target: experimental.GrpcUri, listener: experimental.ResolverListener, options: ChannelOptions) {
    const signal = (options[signalOption] as () => AbortSignal)();
    const withSignal = ({ addresses }: experimental.Endpoint): experimental.Endpoint => ({
      addresses: addresses.map((address) => ({
        ...address,
        get signal() {
          // `net.connect` reports a signal that is already aborted, but still connects.
          signal.throwIfAborted();
          return attemptSignal(signal);
        },
      })),
    });
    this.#dns = experimental.createResolver(
      { ...target, scheme: 'dns' },
      // A result after `close` would make the channel connect again.
      (result, ...rest) =>
        signal.aborted || listener(result.ok ? { ok: true, value: result.value.map(withSignal) } : result, ...rest),
      options,
    );
  }

  static getDefaultAuthority(target: experimental.GrpcUri): string {
    return target.path;
  }

  updateResolution(): void {
    this.#dns.updateResolution();
  }

  destroy(): void {
    this.#dns.destroy();
  }
}
