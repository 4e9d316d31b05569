import { queued, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, RespClient, RespCommand, SessionCommand } from '../command/command.js';
import { forLeader, usesStream } from '../execution/publishing.js';
import { classify, Step, type StepOwner } from '../execution/step.js';
import { lacksLeader, overtaking } from '../execution/unavailable.js';
import { sizeOfMessage } from '../shared/message-batch.js';
import { withStoredKeys } from '../syntax/key-places.js';
import { tellMonitors } from '../types/databases.js';
import { checked, isPublish } from './admission.js';
import { fromEngine } from './engine-replies.js';
import type { Refusal } from './failed-pipeline.js';
import { isEmbeddedStandby } from './outage-rules.js';
import { isWriting } from './run-rules.js';
import { addToTransaction, refusedIn } from './transaction-queue.js';
import { isShared, transactionStep } from './transactions.js';

/** Whether a command may be admitted while earlier ones are pending. Admitting it must have no side effects. */
export function mayFollow(command: RespCommand | undefined, client: RespClient): boolean {
  const { transaction, server } = client;
  // Monitors see commands at admission, and injected faults target one command, so both need serial execution.
  if (server.monitors.isOn || server.faults?.isPlanned) return false;
  if (command?.kind !== 'session' || command.name === 'multi' || usesStream(command, client)) return true;
  return command.name === 'exec' ? isShared(client) : transaction !== undefined && !command.isImmediate;
}

function messageStep(command: SessionCommand, args: Arguments, owner: StepOwner): Step {
  const step = new Step(owner, command, args, 0);
  step.kind = 'message';
  step.message = command.toMessage!(args, owner.client.revision);
  step.bytes = sizeOfMessage(step.message);
  return step;
}

/** Whether a command of a failed pipeline must not run. */
function isRefused(command: RespCommand, args: Arguments, client: RespClient, refusal: Refusal): boolean {
  if (isWriting(command, args, client)) return true;
  const reads = command.kind !== 'session' || command.name === 'watch';
  return reads && (refusal === 'all' || lacksLeader(client.server));
}

/**
 * Admits a command. Returns a reply if it has run or was queued for EXEC, a promise if it is running, or else its step.
 * `refusal` says what to reject after a failure earlier in the pipeline. `prefixed` is the result of `withStoredKeys`,
 * if already computed. Throws a `RespError` or a `DcacheError`.
 */
export function dispatch(
  command: RespCommand | undefined,
  args: Arguments,
  owner: StepOwner,
  refusal: Refusal,
  prefixed?: Arguments,
): RespReply | Promise<RespReply> | Step {
  const { client } = owner;
  const { transaction, server } = client;
  const database = transaction?.database ?? client.database;
  let known: RespCommand;
  let stored: Arguments;
  try {
    known = checked(command, args, client);
    if (isEmbeddedStandby(server) && isPublish(known)) return 0;
    stored = prefixed ?? withStoredKeys(known, args, database);
    if (refusal !== 'none' && isRefused(known, args, client, refusal)) throw overtaking();
  } catch (error) {
    throw refusedIn(client, command, error);
  }
  if (!client.isNoTouch) server.accounting.usesKeys(known, stored);
  if (transaction && !(known.kind === 'session' && known.isImmediate)) {
    if (usesStream(known, client)) stored = forLeader(stored);
    addToTransaction(transaction, { command: known, args: stored, given: args, database }, server);
    return queued;
  }
  if (known.name !== 'exec') tellMonitors(known, args, client);
  else if (isShared(client)) return transactionStep(known, owner);
  const { engine } = server;
  if (engine?.takes(known)) {
    const isRead = known.kind === 'read' && !known.canWait;
    const ask = (): Promise<RespReply> => engine.run(known, stored, client);
    if (known.kind === 'session') return fromEngine(client, client.openReplyMemory(), isRead, ask);
    const step = new Step(owner, known, stored, database);
    step.run = () => fromEngine(client, step.openReplyMemory(), isRead, ask);
    // Pipelining preserves command order on a single engine connection, but not across shards.
    if (!known.canWait && !engine.isCluster) step.kind = 'engine';
    return step;
  }
  if (known.kind === 'session')
    return usesStream(known, client) ? messageStep(known, stored, owner) : known.run(stored, client);
  return classify(new Step(owner, known, stored, database, server.tracking.reader(client)));
}
