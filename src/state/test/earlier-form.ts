import { type Check, type Command, CommandType, ifAbsent } from '#protocol/commands';

const marker = (...rest: number[]): Check => ({
  key: Uint8Array.of(0xff, 0xfe, 0x64, 0x62, 0xfe, 0xff, ...rest),
  condition: ifAbsent,
});

/** A swap or a transaction as logs of version 0.2.0 have it. */
export function earlierForm(command: Command): Command {
  if (command.type === CommandType.swap) return { ...command, checksKeys: undefined };
  if (command.type !== CommandType.transaction || !command.atomic) return command;
  const checks = command.checks.concat(command.atomic.receipts.map((content) => marker(1, ...content)));
  if (command.atomic.mayExceed) checks.push(marker(3));
  else if (checks.length === 0) checks.push(marker(2));
  return { ...command, checks, atomic: undefined };
}
