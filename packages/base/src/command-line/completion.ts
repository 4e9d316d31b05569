/** A flag for shell completion. */
export interface CompletedFlag {
  /** Including the dashes. */
  readonly name: string;
  readonly description: string;
  /** Whether the flag has a value. */
  readonly takesValue: boolean;
  /** The possible values. Empty if there are too many. */
  readonly choices: readonly string[];
}

/** A program, or one of its commands. */
export interface CompletedCommand {
  readonly name: string;
  readonly description: string;
  readonly flags: readonly CompletedFlag[];
  readonly commands: readonly CompletedCommand[];
}

export const completionShells: readonly string[] = ['bash', 'zsh', 'fish'];

/**
 * Creates the completion script of a program for one of `completionShells`. Completes the program's flags before and
 * after a command. If the values of a flag are unknown, completes file names.
 */
export function completionScript(shell: string, program: CompletedCommand): string {
  return shell === 'fish' ? fish(program) : shell === 'zsh' ? zsh(program) : bash(program);
}

/** Puts text in single quotes. Works in all these shells. */
function quote(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

function flagsOf(program: CompletedCommand): readonly CompletedFlag[] {
  const seen = new Set<string>();
  return [...program.flags, ...program.commands.flatMap((one) => one.flags)].filter(
    ({ name }) => !seen.has(name) && seen.add(name),
  );
}

/**
 * Words after a command that are not flags. Only the command for completion scripts has them: the names of the shells.
 */
function wordsAfter(command: CompletedCommand): readonly string[] {
  return command.name === 'completion' ? completionShells : [];
}

/**
 * If no word fits, `-o default` makes bash offer files. It quotes their names. Names that the function returned itself
 * would be inserted without quotes, and the shell would then execute a name such as `$(…)`.
 */
function bash(program: CompletedCommand): string {
  const { name, flags, commands } = program;
  const words = (list: readonly CompletedFlag[]): string => list.map((one) => one.name).join(' ');
  const withValue = flagsOf(program).filter((one) => one.takesValue);
  const listed = withValue.filter((one) => one.choices.length > 0);
  const others = withValue.filter((one) => one.choices.length === 0);
  const values = listed.map(
    (one) => `    ${one.name}) COMPREPLY=($(compgen -W ${quote(one.choices.join(' '))} -- "$cur")); return ;;`,
  );
  if (others.length > 0) values.push(`    ${others.map((one) => one.name).join('|')}) COMPREPLY=(); return ;;`);
  const own = commands.map((one) => {
    const offered = [...wordsAfter(one), words([...one.flags, ...flags])].join(' ');
    return `      ${one.name}) words=${quote(offered)}; break ;;`;
  });
  return `# ${name} completion for bash: eval "$(${name} completion bash)"
_${identifier(name)}() {
  local cur="\${COMP_WORDS[COMP_CWORD]}" prev="\${COMP_WORDS[COMP_CWORD-1]}" word
  local words=${quote([...commands.map((one) => one.name), ...flags.map((one) => one.name)].join(' '))}
  case "$prev" in
${values.join('\n')}
  esac
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$word" in
${own.join('\n')}
    esac
  done
  COMPREPLY=($(compgen -W "$words" -- "$cur"))
}
complete -o default -F _${identifier(name)} ${name}
`;
}

function zsh(program: CompletedCommand): string {
  const { name, flags, commands } = program;
  const spec = ({ name: flag, description, takesValue, choices }: CompletedFlag): string => {
    const value = !takesValue ? '' : choices.length > 0 ? `:value:(${choices.join(' ')})` : ':value:_files';
    return `    ${quote(`${flag}[${description.replace(/[[\]:\\]/g, '\\$&')}]${value}`)}`;
  };
  const all = [...flags, ...flagsOf({ ...program, flags: [] })].filter(
    (one, at, list) => list.findIndex((other) => other.name === one.name) === at,
  );
  const described = commands.map((one) => `    ${quote(`${one.name}:${one.description.replaceAll(':', '\\:')}`)}`);
  return `#compdef ${name}
# ${name} completion for zsh: source <(${name} completion zsh)
_${identifier(name)}() {
  local -a commands=(
${described.join('\n')}
  )
  _arguments \\
${all.map((one) => `${spec(one)} \\`).join('\n')}
    '1: :{_describe command commands}' \\
    '*: :_files'
}
compdef _${identifier(name)} ${name}
`;
}

function fish(program: CompletedCommand): string {
  const { name, flags, commands } = program;
  const flagLine = (condition: string, { name: flag, description, takesValue, choices }: CompletedFlag): string => {
    const value = !takesValue ? '' : choices.length > 0 ? ` -x -a ${quote(choices.join(' '))}` : ' -r -F';
    return `complete -c ${name}${condition} -l ${flag.replace(/^--/, '')} -d ${quote(description)}${value}`;
  };
  return [
    `# ${name} completion for fish: ${name} completion fish | source`,
    ...flags.map((one) => flagLine('', one)),
    ...commands.flatMap((command) => [
      `complete -c ${name} -n __fish_use_subcommand -f -a ${command.name} -d ${quote(command.description)}`,
      ...wordsAfter(command).map(
        (word) => `complete -c ${name} -n '__fish_seen_subcommand_from ${command.name}' -f -a ${word}`,
      ),
      ...command.flags.map((one) => flagLine(` -n '__fish_seen_subcommand_from ${command.name}'`, one)),
    ]),
    '',
  ].join('\n');
}

/** A valid function name in every shell. */
function identifier(name: string): string {
  return name.replace(/\W/g, '_');
}
