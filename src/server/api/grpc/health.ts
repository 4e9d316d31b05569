import { ReflectionService } from '@grpc/reflection';
import { HealthImplementation, service as healthService } from 'grpc-health-check';
import type { Clock } from '#base';
import type { GrpcServer, Implementation, Service, StreamCall } from '#grpc';
import { grpcFileDescriptors } from '#protocol';

/** The server type that the health and reflection libraries expect. */
type Server = Parameters<HealthImplementation['addToServer']>[0];

/** Interval at which readiness is checked, in milliseconds. */
const pollIntervalMs = 200;
/** Requests for health and reflection contain only a name. */
const maxRequestBytes = 65_536;

/**
 * Implements `grpc.health.v1.Health`. While the node is ready, it reports SERVING for every service and for `""`, which
 * stands for the whole server.
 */
export class GrpcHealth {
  readonly #health: HealthImplementation;
  readonly #services: readonly string[];
  readonly #isReady: () => boolean;
  readonly #clock: Clock;
  /** Stops polling. Polling starts with the first `Watch` call, because other calls check readiness themselves. */
  #stopPolling: (() => void) | undefined;
  /** The open `Watch` calls. */
  readonly #watches = new Set<StreamCall>();
  #publishedReady = false;

  constructor(services: readonly string[], isReady: () => boolean, clock: Clock) {
    this.#services = ['', ...services];
    this.#isReady = isReady;
    this.#health = new HealthImplementation(
      Object.fromEntries(this.#services.map((name) => [name, 'NOT_SERVING' as const])),
    );
    this.#clock = clock;
  }

  /** Registers the service. The library's handlers are wrapped, so that they refresh the status before reading it. */
  addTo(server: GrpcServer): void {
    const serverAdapter = {
      addService: (service: Service, calls: Implementation) => {
        const { check, watch } = calls as Record<string, (...args: unknown[]) => void>;
        server.addService(withRequestSizeLimit(service), {
          ...calls,
          check: (...args: unknown[]) => {
            this.poll();
            check!(...args);
          },
          watch: (call: StreamCall) => {
            this.poll();
            this.#stopPolling ??= this.#clock.every(pollIntervalMs, () => this.poll());
            this.#watches.add(call);
            call.once('cancelled', () => this.#watches.delete(call));
            watch!(call);
          },
        });
      },
    };
    this.#health.addToServer(serverAdapter as unknown as Server);
  }

  /** Updates the status of the services if readiness has changed. */
  poll(): void {
    const isReady = this.#isReady();
    if (isReady === this.#publishedReady) return;
    this.#publishedReady = isReady;
    for (const name of this.#services) this.#health.setStatus(name, isReady ? 'SERVING' : 'NOT_SERVING');
  }

  /**
   * Ends all `Watch` calls, which would otherwise stay open forever. Call it once the node is no longer ready, so that
   * they receive NOT_SERVING first.
   */
  leave(): void {
    this.poll();
    for (const call of this.#watches) call.end();
    this.#watches.clear();
  }

  stop(): void {
    this.#stopPolling?.();
  }
}

/**
 * Publishes this server's schema through `grpc.reflection.v1.ServerReflection`, and through `v1alpha` for older tools.
 */
export function addReflection(server: GrpcServer): void {
  const definitionOf = (fileDescriptorProtos: readonly Uint8Array[]) => ({
    // The library only reads the file descriptors. This type needs no other fields.
    format: 'Protocol Buffer 3 EnumDescriptorProto' as const,
    type: {},
    fileDescriptorProtos: fileDescriptorProtos.map((bytes) => Buffer.from(bytes)),
  });
  const health = healthService as unknown as Record<string, { requestType: { fileDescriptorProtos: Buffer[] } }>;
  new ReflectionService({
    ours: definitionOf(grpcFileDescriptors()),
    health: definitionOf(health['Check']!.requestType.fileDescriptorProtos),
  }).addToServer(asLibraryServer(server));
}

/** Adapts our server for the reflection library, which only calls `addService`. */
function asLibraryServer(server: GrpcServer): Server {
  const addService = (service: Service, calls: Implementation): void =>
    server.addService(withRequestSizeLimit(service), calls);
  return { addService } as unknown as Server;
}

/**
 * Limits a service's request size. The server's general limit allows for the largest value, and a message of that size
 * can have millions of fields. Decoding them would block the node.
 */
function withRequestSizeLimit(service: Service): Service {
  const limitedMethods = Object.entries(service).map(([name, method]) => {
    const requestDeserialize = (bytes: Buffer): unknown => {
      if (bytes.length > maxRequestBytes)
        throw new Error(`the request is ${bytes.length} bytes; the limit is ${maxRequestBytes}`);
      return method.requestDeserialize(bytes);
    };
    return [name, { ...method, requestDeserialize }];
  });
  return Object.fromEntries(limitedMethods);
}
