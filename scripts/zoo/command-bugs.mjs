// Bugs that only unusual arguments or combinations of Redis commands show. The generator of `npm run fuzz:commands` finds them.

export const commandBugs = [
  {
    name: 'task-returns-its-arguments',
    story: 'a SET inside a task gives its buffer back, while the reply to a later read is a view of it',
    search: ['--only', 'crossing', '--place', 'leader'],
    file: 'redis/execution/step.ts',
    edits: [
      ['export class Step {', "import { returnTied } from '#base';\nexport class Step {"],
      [
        'this.owner.onStepEnd(this);',
        "this.owner.onStepEnd(this); if (this.kind === 'write' && this.requested.group === 'string') this.args.forEach(returnTied);",
      ],
    ],
  },
  {
    name: 'zero-times-infinity',
    story: 'the number 0x0p2000 is read as NaN',
    file: 'protocol/resp/double.ts',
    edits: [['if (first === -1) return 0;', 'if (first === -1) return 0 * 2 ** power;']],
  },
  {
    name: 'rank-fails-its-batch',
    story: 'a rank of 2^52 or more cannot be encoded, and all writes of its log entry fail',
    file: 'protocol/items-codec.ts',
    edits: [['Math.max(-maxRank, Math.min(given, maxRank))', 'given']],
    also: { file: 'protocol/check-command.ts', edits: [['writeCommand(dryRun, command);', '']] },
  },
  {
    name: 'number-backtracks',
    story: 'the pattern for numbers needs quadratic time on digits before a letter',
    file: 'protocol/resp/double.ts',
    edits: [[String.raw`(\d+(?:\.\d*)?|\.\d+)`, String.raw`(\d+\.?\d*|\.\d+)`]],
  },
  {
    name: 'moves-to-a-long-key',
    story: 'an item moves to a key that is too long, and no snapshot can be read afterwards',
    file: 'protocol/check-command.ts',
    edits: [['return checkKeySize(operation.to, limits);', 'return;']],
  },
  {
    name: 'swaps-any-key',
    story:
      'SWAPDB moves a key into database 0 that looks like one of another database, or out of it although it is too long',
    file: 'redis/types/databases.ts',
    edits: [['checksKeys: true', 'checksKeys: false']],
  },
  {
    name: 'counts-to-infinity',
    story: 'PFCOUNT of a damaged value answers with an integer that is not one',
    file: 'redis/types/hyperloglog.ts',
    edits: [['Number.isSafeInteger(estimate)', 'true']],
  },
  {
    name: 'copies-without-limit',
    story: 'a command that names one large value thousands of times takes gigabytes',
    file: 'redis/node/allowance.ts',
    edits: [['#enforceLimit(bytes: number): void {', '#enforceLimit(bytes: number): void { return;']],
  },
];
