/** A flag for shell completion. */
export interface CompletedFlag {
  /** The flag's name, including the dashes. */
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
  if (shell === 'fish') return fishScript(program);
  return shell === 'zsh' ? zshScript(program) : bashScript(program);
}

/** Puts text in single quotes. Works in all these shells. */
function quote(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/** Returns the flags of the program and all its commands, without duplicates. */
function allFlags(program: CompletedCommand): readonly CompletedFlag[] {
  const flags = [...program.flags, ...program.commands.flatMap((command) => command.flags)];
  return flags.filter((flag, index) => flags.findIndex(({ name }) => name === flag.name) === index);
}

/** Returns the choices for a command's positional argument. Only `completion` has any: the shell names. */
function argumentChoices(command: CompletedCommand): readonly string[] {
  return command.name === 'completion' ? completionShells : [];
}

/**
 * Generates the bash script. File names are left to `-o default`, which quotes them. Names returned by the completion
 * function would be inserted unquoted, so the shell would execute a name such as `$(…)`.
 */
function bashScript(program: CompletedCommand): string {
  const { name, flags, commands } = program;
  const joinNames = (list: readonly CompletedFlag[]): string => list.map((flag) => flag.name).join(' ');
  const withValue = allFlags(program).filter((flag) => flag.takesValue);
  const withChoices = withValue.filter((flag) => flag.choices.length > 0);
  const withoutChoices = withValue.filter((flag) => flag.choices.length === 0);
  const valueCases = withChoices.map(
    (flag) => `    ${flag.name}) COMPREPLY=($(compgen -W ${quote(flag.choices.join(' '))} -- "$cur")); return ;;`,
  );
  if (withoutChoices.length > 0)
    valueCases.push(`    ${withoutChoices.map((flag) => flag.name).join('|')}) COMPREPLY=(); return ;;`);
  const commandCases = commands.map((command) => {
    const offered = [...argumentChoices(command), joinNames([...command.flags, ...flags])].join(' ');
    return `      ${command.name}) words=${quote(offered)}; break ;;`;
  });
  return `# ${name} completion for bash: eval "$(${name} completion bash)"
_${identifier(name)}() {
  local cur="\${COMP_WORDS[COMP_CWORD]}" prev="\${COMP_WORDS[COMP_CWORD-1]}" word
  local words=${quote([...commands.map((command) => command.name), ...flags.map((flag) => flag.name)].join(' '))}
  case "$prev" in
${valueCases.join('\n')}
  esac
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$word" in
${commandCases.join('\n')}
    esac
  done
  COMPREPLY=($(compgen -W "$words" -- "$cur"))
}
complete -o default -F _${identifier(name)} ${name}
`;
}

function zshScript(program: CompletedCommand): string {
  const { name, commands } = program;
  const spec = ({ name: flag, description, takesValue, choices }: CompletedFlag): string => {
    const valueSpec = choices.length > 0 ? `:value:(${choices.join(' ')})` : ':value:_files';
    const value = takesValue ? valueSpec : '';
    // Escape the characters that are special in an `_arguments` specification: brackets, colons and backslashes.
    return `    ${quote(`${flag}[${description.replace(/[[\]:\\]/g, '\\$&')}]${value}`)}`;
  };
  const flagSpecs = allFlags(program).map((flag) => `${spec(flag)} \\`);
  const commandSpecs = commands.map(
    (command) => `    ${quote(`${command.name}:${command.description.replaceAll(':', '\\:')}`)}`,
  );
  return `#compdef ${name}
# ${name} completion for zsh: source <(${name} completion zsh)
_${identifier(name)}() {
  local -a commands=(
${commandSpecs.join('\n')}
  )
  _arguments \\
${flagSpecs.join('\n')}
    '1: :{_describe command commands}' \\
    '*: :_files'
}
compdef _${identifier(name)} ${name}
`;
}

function fishScript(program: CompletedCommand): string {
  const { name, flags, commands } = program;
  const flagLine = (condition: string, { name: flag, description, takesValue, choices }: CompletedFlag): string => {
    const valueSpec = choices.length > 0 ? ` -x -a ${quote(choices.join(' '))}` : ' -r -F';
    const value = takesValue ? valueSpec : '';
    return `complete -c ${name}${condition} -l ${flag.replace(/^--/, '')} -d ${quote(description)}${value}`;
  };
  return [
    `# ${name} completion for fish: ${name} completion fish | source`,
    ...flags.map((flag) => flagLine('', flag)),
    ...commands.flatMap((command) => [
      `complete -c ${name} -n __fish_use_subcommand -f -a ${command.name} -d ${quote(command.description)}`,
      ...argumentChoices(command).map(
        (word) => `complete -c ${name} -n '__fish_seen_subcommand_from ${command.name}' -f -a ${word}`,
      ),
      ...command.flags.map((flag) => flagLine(` -n '__fish_seen_subcommand_from ${command.name}'`, flag)),
    ]),
    '',
  ].join('\n');
}

/** Converts a name to a function identifier that is valid in every shell. */
function identifier(name: string): string {
  return name.replace(/\W/g, '_');
}
