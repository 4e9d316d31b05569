import type { Command, CommandHandler, Reply, RequestOptions } from '#protocol';
import type { WriteReceiver } from '#protocol/commands';
import { forwardResult } from '#protocol/commands';

/** Starts a write, and reports the outcome to `receiver` exactly once. */
type Submit = (command: Command, receiver: WriteReceiver, options: RequestOptions) => void;

/**
 * A gRPC method that applies one command. It avoids promises, which would cost more time and memory than the rest of a
 * small write.
 */
export class WriteCall<Request, Response> {
  readonly toResponse: (reply: Reply) => Response;
  readonly #toCommand: (request: Request) => Command;
  readonly #submit: Submit;

  constructor(submit: Submit, toCommand: (request: Request) => Command, toResponse: (reply: Reply) => Response) {
    this.#submit = submit;
    this.#toCommand = toCommand;
    this.toResponse = toResponse;
  }

  start(request: Request, receiver: WriteReceiver, options: RequestOptions): void {
    let command: Command;
    try {
      command = this.#toCommand(request);
    } catch (error) {
      receiver.reject(error);
      return;
    }
    this.#submit(command, receiver, options);
  }
}

/** Returns a function that submits writes to the handler, without a promise if the handler supports that. */
export function submitTo(handler: CommandHandler & { readonly submit?: Submit }): Submit {
  if (handler.submit) return (command, receiver, options) => handler.submit!(command, receiver, options);
  return (command, receiver, options) => forwardResult(handler.write(command, options), receiver);
}
