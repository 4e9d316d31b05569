export {
  type RequestArguments as EngineArguments,
  ServerError as EngineError,
  type ServerReply as EngineReply,
  toReply,
} from '@dcache/protocol/commands';

/** The connection to the engine failed. */
export class EngineLostError extends Error {
  override readonly name: string = 'EngineLostError';
  /** If false, the engine certainly has not received the request. */
  readonly wasSent: boolean;

  constructor(message: string, wasSent: boolean) {
    super(message);
    this.wasSent = wasSent;
  }
}
