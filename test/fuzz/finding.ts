export type Check =
  | 'node ended'
  | 'error in the log'
  | 'no reply'
  | 'connection'
  | 'other client'
  | 'snapshot'
  | 'time'
  | 'block'
  | 'memory'
  | 'reply';

/** A check has failed. */
export class Finding extends Error {
  readonly check: Check;
  /** The command whose reply differs. */
  readonly command: string | undefined;
  /** The position of the step in its case. Undefined for the checks after the last step. */
  step: number | undefined;

  constructor(check: Check, message: string, command?: string) {
    super(message);
    this.check = check;
    this.command = command;
  }
}
