import type { StreamCall, UnaryCall } from './call.ts';
import type { Method } from './method.ts';
import type { StatusError } from './status.ts';

/** Responds to a call. Returns false if the response does not fit yet, and the handler is then called again later. */
export type Answer = (error: StatusError | null, response?: unknown) => boolean;

/** Handles a call. Compatible with grpc-js. */
export type Handler =
  // biome-ignore lint/suspicious/noExplicitAny: a handler's call has its method's message types.
  ((call: any, answer: any) => void) | ((call: UnaryCall | StreamCall, answer: Answer) => void);

/** Handles a call to an unregistered method. Its messages are raw bytes. */
export type OtherHandler = (path: string, call: StreamCall) => void;

export type Service = Readonly<Record<string, Method>>;
/** A service's handlers, keyed by the method's name in the service definition or by the last segment of its path. */
export type Implementation = Readonly<Record<string, unknown>>;

export interface Route {
  readonly method: Method;
  readonly handler: Handler;
  /** Whether the handler can be called again, because it has no side effects. */
  readonly isRepeatable: boolean;
}

/** Returns the handler to use in place of a method's own. */
export type WrapHandler = (path: string, handler: Handler) => Handler;

/** The methods of all services, by path. */
export class Routes {
  readonly #routes = new Map<string, Route>();
  readonly #isRepeatable: (path: string) => boolean;
  readonly #fallback: OtherHandler | undefined;

  constructor(isRepeatable: (path: string) => boolean = () => false, fallback?: OtherHandler) {
    this.#isRepeatable = isRepeatable;
    this.#fallback = fallback;
  }

  add(service: Service, implementation: Implementation, wrap: WrapHandler = (_, handler) => handler): void {
    for (const [name, method] of Object.entries(service)) {
      const pathName = method.path.slice(method.path.lastIndexOf('/') + 1);
      const camelCaseName = name.charAt(0).toLowerCase() + name.slice(1);
      const handler = implementation[name] ?? implementation[camelCaseName] ?? implementation[pathName];
      if (typeof handler !== 'function') throw new TypeError(`${method.path} has no implementation`);
      if (this.#routes.has(method.path)) throw new TypeError(`${method.path} has two implementations`);
      const isRepeatable = this.#isRepeatable(method.path);
      this.#routes.set(method.path, {
        method,
        handler: wrap(method.path, handler.bind(implementation) as Handler),
        isRepeatable,
      });
    }
  }

  /** Returns a method's route. With a fallback handler, an unknown path gets a bidirectional route for raw bytes. */
  get(path: string): Route | undefined {
    const route = this.#routes.get(path);
    const handler = this.#fallback;
    if (route || !handler) return route;
    const method: Method = {
      path,
      requestStream: true,
      responseStream: true,
      requestDeserialize: (bytes) => bytes,
      responseSerialize: (bytes: Buffer) => bytes,
    };
    return { method, handler: (call: StreamCall) => handler(path, call), isRepeatable: false };
  }
}
