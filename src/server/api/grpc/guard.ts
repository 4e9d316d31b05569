import { assert, type Logger, silentLogger } from '#base';
import {
  type Answer,
  type CallMetadata,
  GrpcServer,
  type GrpcServerOptions,
  type Implementation,
  type Service,
  type StatusError,
  StreamCall,
  type UnaryCall,
} from '#grpc';
import { anonymousGrant, DcacheError, type Grant, toDcacheError } from '#protocol/commands';
import type { ApiOptions } from '../api-options.ts';
import { type Rule, ruleOf } from './permissions.ts';
import { type CallClient, toServiceError } from './unary.ts';

type Call = UnaryCall | StreamCall;
type Handler = (call: Call, respond: Answer) => void;
type GuardOptions = Pick<ApiOptions, 'authorize' | 'hold' | 'metrics'>;

/** An unknown method fails later, with the status that tells a client to do without it. */
const unknownMethodRule: Rule = { permission: 'read', confine: () => {} };

const authorizationOf = (metadata: CallMetadata): string | undefined => metadata.get('authorization')[0]?.toString();
const peerOf = (call: Call): string => call.getPeer();

/** A gRPC server whose handlers run only as the rules in `permissions.ts` allow, and know their client. */
export class GuardedGrpcServer extends GrpcServer {
  readonly #options: GuardOptions;
  readonly #logger: Logger;

  constructor(options: GuardOptions, serverOptions: GrpcServerOptions) {
    const logger = serverOptions.logger ?? silentLogger;
    // Check the token as soon as the headers arrive, so that a stranger cannot upload a message.
    const checkHeaders = (
      path: string,
      metadata: CallMetadata,
      peer: { readonly peer: string },
    ): StatusError | undefined => {
      try {
        grantFor(ruleOf(path) ?? unknownMethodRule, metadata, options);
        return undefined;
      } catch (thrown) {
        options.metrics?.rejected('grpc', toDcacheError(thrown), peer.peer);
        return toServiceError(thrown, logger);
      }
    };
    super({ ...serverOptions, ...(options.authorize && { authorize: checkHeaders }) });
    this.#options = options;
    this.#logger = logger;
  }

  /** Throws if a method has no rule. */
  override addService(service: Service, implementation: Implementation): void {
    super.addService(service, implementation, (path, handler) => {
      const rule = ruleOf(path);
      assert(rule !== undefined, `${path} declares no permission`);
      return rule.permission === 'none' ? handler : this.#guard(path, rule, handler as Handler);
    });
  }

  #guard(path: string, rule: Rule, handler: Handler): Handler {
    const { metrics } = this.#options;
    return (call, respond) => {
      try {
        // A postponed call runs again, but its request has already been confined.
        if (call.context === undefined) this.#admit(path, rule, call);
      } catch (thrown) {
        metrics?.failed('grpc', toDcacheError(thrown).code, (call.context as CallClient | undefined)?.usage);
        const error = toServiceError(thrown, this.#logger);
        return void (call instanceof StreamCall ? call.finish(error) : respond(error));
      }
      handler(call, respond);
    };
  }

  /** Checks a call whose request has arrived, and attaches its client to it. Throws a `DcacheError`. */
  #admit(path: string, rule: Rule, call: Call): void {
    const { metrics } = this.#options;
    const grant = grantFor(rule, call.metadata, this.#options);
    const usage = metrics?.usage.of(call.connection, grant.name, 'grpc', peerOf, call);
    call.context = { grant, usage } satisfies CallClient;
    if (grant.scope) rule.confine!(call.request as never, grant);
    if (rule.permission === 'admin') metrics?.logAction(path.slice(path.lastIndexOf('/') + 1), usage);
    if (!(call instanceof StreamCall)) return;
    if (usage) usage.counts.requests++;
    this.#endOnRevocation(call, rule);
  }

  #endOnRevocation(call: StreamCall, { permission }: Rule): void {
    if (!this.#options.hold || permission === 'none') return;
    const release = this.#options.hold(authorizationOf(call.metadata), permission, () => {
      const error = new DcacheError('unauthenticated', 'the token for this call was revoked');
      call.finish(toServiceError(error, this.#logger));
      call.cancel();
    });
    for (const event of ['finish', 'error', 'cancelled']) call.once(event, release);
  }
}

function grantFor({ permission, confine }: Rule, metadata: CallMetadata, { authorize }: GuardOptions): Grant {
  if (!authorize || permission === 'none') return anonymousGrant;
  return authorize(authorizationOf(metadata), permission, /* checksScope */ confine !== undefined);
}
