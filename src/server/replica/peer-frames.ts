import { BytesError, type Logger } from '#base';
import { largeEntryBytes } from '#raft';
import { departureResponse } from '../cluster/membership/departure.ts';
import { ForwardFrame, handleForwarded } from '../cluster/peers/forwarder.ts';
import type { Reply } from '../cluster/peers/peers.ts';
import type { Replica } from './replica.ts';

/** Dispatches a non-Raft peer frame to its component. Throws a `BytesError` if the frame kind is unknown. */
export function handlePeerFrame(
  { log, writes, relay, tasks, timeProbe, messages, cluster, onBackupLookup }: Replica,
  from: number,
  kind: number,
  payload: Uint8Array,
  reply: Reply,
  logger: Logger,
): void {
  switch (kind) {
    case ForwardFrame.request:
      // A large write can block this leader for a while. Warn the followers, so that they start no election.
      if (payload.length >= largeEntryBytes) log.announceBusy();
      handleForwarded(payload, (commands) => writes.writeBatcher.appendAll(commands)).then(
        (response) => {
          // Update the follower immediately: the client may read next, which requires these writes to be applied there.
          log.hurry(from);
          reply(ForwardFrame.response, response);
        },
        (error) => logger.warn({ err: error, from }, 'failed to decode a forwarded batch'),
      );
      return;
    case ForwardFrame.response:
      writes.forwarder.receive(from, payload);
      return;
    case ForwardFrame.leaveRequest:
      cluster.membership.remove(from).then(
        () => void reply(ForwardFrame.leaveResponse, departureResponse(/* isRemoved */ true)),
        () => void reply(ForwardFrame.leaveResponse, departureResponse(/* isRemoved */ false)),
      );
      return;
    case ForwardFrame.leaveResponse:
      cluster.departure.receive(payload);
      return;
    case ForwardFrame.relay:
      relay.receive(payload, reply, from);
      return;
    case ForwardFrame.messages:
      messages.receive(from, payload);
      return;
    case ForwardFrame.dataRequest:
      void reply(ForwardFrame.dataResponse, cluster.recovery.handleSurvey(payload));
      return;
    case ForwardFrame.dataResponse:
      cluster.recovery.receive(from, payload);
      return;
    case ForwardFrame.leaveNotices:
      cluster.leaveNotices.receive(from, payload);
      return;
    case ForwardFrame.taskRequest:
      if (payload.length >= largeEntryBytes) log.announceBusy();
      tasks.receive(from, payload, (resultKind, results) => {
        // Send the entry before the results. If the only voter dies, its learner must have every write that the learner
        // has acknowledged to clients.
        if (log.isLeader && log.status().confState.voters.length === 1) log.hurry(from);
        return reply(resultKind, results);
      });
      return;
    case ForwardFrame.taskResults:
      tasks.onResults(payload);
      return;
    case ForwardFrame.taskPiece:
      tasks.receivePiece(from, payload);
      return;
    case ForwardFrame.logRequest:
      cluster.nearbyLog.handleRequest(from, payload, reply);
      return;
    case ForwardFrame.logResponse:
      cluster.nearbyLog.receive(from, payload);
      return;
    case ForwardFrame.timeRequest:
      void reply(ForwardFrame.timeResponse, timeProbe.handleRequest(payload));
      return;
    case ForwardFrame.timeResponse:
      timeProbe.receive(from, payload);
      return;
    case ForwardFrame.health:
      cluster.health.receive(from, payload);
      return;
    case ForwardFrame.backupLookup:
      onBackupLookup?.(from, payload);
      return;
    default:
      throw new BytesError(`unknown peer frame kind ${kind}`);
  }
}
