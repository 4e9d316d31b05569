import { assert, utf8 } from '#base';
import { type Answer, CallMetadata, GrpcServer, type UnaryCall } from '#grpc';
import {
  type BatchOutcome,
  cacheService,
  cacheServiceV1,
  DcacheError,
  errorMetadata,
  type GrpcMethod,
  grpcServers,
  ReplyType,
  type SessionStamp,
  v1BatchResponse,
  v1GetManyResponse,
  v1GetRequest,
  v1GetResponse,
  v1IncrementResponse,
  v1OpenSessionResponse,
  v1SetResponse,
} from '#protocol';
import type { Scheduler } from '../scheduler.ts';
import type { ModelCluster, Node } from './cluster.ts';
import { virtualClock } from './host.ts';

type BatchRequest = ReturnType<typeof cacheServiceV1.batch.requestDeserialize>;
type BatchedCall = BatchRequest['calls'][number]['request'];

const ok = { type: ReplyType.ok, revision: 1 };

/** Returns a real gRPC server for the methods that the simulated application uses. */
export function serve(scheduler: Scheduler, cluster: ModelCluster, node: Node): GrpcServer {
  const server = new GrpcServer({ clock: virtualClock(scheduler, (run) => node.process.pass(run)) });
  const add = <Request, Response>(
    method: GrpcMethod<Request, Response>,
    run: (request: Request) => Promise<unknown>,
  ) => {
    const handle = (call: UnaryCall, answer: Answer): void =>
      void run(call.request as Request).then(
        (response) => answer(null, response),
        ({ code, grpcStatus, message }: DcacheError) =>
          answer({ code: grpcStatus, details: message, metadata: new CallMetadata([errorMetadata, code]) }),
      );
    server.addService({ handle: method }, { handle });
  };

  async function write(session: BatchRequest['session'], calls: readonly BatchedCall[]): Promise<BatchOutcome[]> {
    node.callCount++;
    await cluster.admit(node, 'write');
    const { result, isRepeat } = cluster.once(toStamp(session!), () => calls.map((call) => apply(cluster, call)));
    await cluster.delay(node, cluster.commitMs);
    // A session stores no values, so a repeated batch skips its reads.
    return result.map((outcome) => (isRepeat && outcome.case === 'get' ? { case: undefined } : outcome));
  }

  async function writeOne(session: BatchRequest['session'], call: BatchedCall): Promise<unknown> {
    const [outcome] = await write(session, [call]);
    if (outcome!.case === 'error') throw new DcacheError('precondition-failed', outcome!.value.message);
    return outcome!.value;
  }

  add(cacheServiceV1.set, (value) => writeOne(value.session, { case: 'set', value }));
  add(cacheServiceV1.increment, (value) => writeOne(value.session, { case: 'increment', value }));
  add(cacheServiceV1.batch, async ({ session, calls }) => {
    const requests = calls.map(({ request }) => request);
    return v1BatchResponse(await write(session, requests));
  });
  add(cacheServiceV1.get, async ({ key, consistency }) => {
    node.callCount++;
    if (consistency !== localConsistency) await cluster.admit(node, 'read');
    return v1GetResponse(cluster.get(key), 0);
  });
  add(cacheServiceV1.getMany, async () => {
    cluster.probeCount++;
    if (cluster.rejectsProbes) throw new DcacheError('bad-argument', 'keys must not be empty');
    await cluster.admit(node, 'read');
    return v1GetManyResponse([], 0);
  });
  add(cacheServiceV1.openSession, async ({ ttlMs }) => {
    await cluster.admit(node, 'write');
    return v1OpenSessionResponse(cluster.openSession(Number(ttlMs)), Number(ttlMs));
  });
  add(cacheService.getServers, async () => {
    const leader = node.fault === 'cut off' ? node.staleLeader : cluster.leader;
    return grpcServers(
      cluster.nodes.map((other) => ({
        id: `n${other.port}`,
        rpcAddr: addressOf(other),
        isLeader: other === leader,
        voteStatus: 'Voter',
      })),
    );
  });
  return server;
}

export function addressOf({ port }: Node): string {
  return `127.0.0.1:${port}`;
}

const localConsistency = v1GetRequest(utf8('key'), 'local').consistency;

function apply(cluster: ModelCluster, call: BatchedCall): BatchOutcome {
  if (call.case === 'get') return { case: 'get', value: v1GetResponse(cluster.get(call.value.key), 0) };
  if (call.case === 'increment') {
    const value = utf8(`${cluster.countOf(call.value.key) + 1}`);
    cluster.set(call.value.key, value);
    return { case: 'increment', value: v1IncrementResponse({ ...ok, value }) };
  }
  assert(call.case === 'set', 'the application makes no other calls');
  // The application uses only conditions that fail.
  if (call.value.condition.case)
    return { case: 'error', value: { $typeName: 'dcache.v1.BatchError', code: 'precondition-failed', message: 'no' } };
  cluster.set(call.value.key, call.value.value);
  return { case: 'set', value: v1SetResponse(ok) };
}

function toStamp({ session, sequence, lowestUnanswered }: NonNullable<BatchRequest['session']>): SessionStamp {
  return { session: Number(session), sequence: Number(sequence), lowestUnanswered: Number(lowestUnanswered) };
}
