export {
  type RequestArguments as EngineArguments,
  ServerError as EngineError,
  type ServerReply as EngineReply,
  toReply,
} from '#protocol/commands';

/** The connection to the engine failed. */
export class EngineLostError extends Error {
  override readonly name: string = 'EngineLostError';
  /** Whether the request was sent. If false, the engine definitely did not receive it. */
  readonly wasSent: boolean;

  constructor(message: string, wasSent: boolean) {
    super(message);
    this.wasSent = wasSent;
  }
}
