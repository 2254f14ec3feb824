/** `quorum-lock completion`: completion scripts for bash and zsh, made from the table of commands. */
import type { Arguments, CommandSpec } from "../command-spec.js";
import { EXIT } from "../exit-codes.js";
import { print } from "../output/terminal.js";

const PROGRAM = "quorum-lock";

export async function completion(args: Arguments, commands: readonly CommandSpec[]): Promise<number> {
  print(args.positional("SHELL") === "zsh" ? zshCompletion(commands) : bashCompletion(commands));
  return EXIT.ok.code;
}

/** For `source <(quorum-lock completion bash)`. Works without the package bash-completion. */
export function bashCompletion(commands: readonly CommandSpec[]): string {
  return `# bash completion for ${PROGRAM}, made by: ${PROGRAM} completion bash
_quorum_lock() {
  local word=\${COMP_WORDS[COMP_CWORD]} before=\${COMP_WORDS[COMP_CWORD-1]} command=\${COMP_WORDS[1]} i
  COMPREPLY=()
  # --option=value comes as three words.
  if [[ $word == = ]]; then word=; elif [[ $before == = ]]; then before=\${COMP_WORDS[COMP_CWORD-2]}; fi
  if ((COMP_CWORD == 1)); then
    COMPREPLY=($(compgen -W "${commands.map(({ name }) => name).join(" ")} help --help --version" -- "$word"))
    return
  fi
  for ((i = 2; i < COMP_CWORD; i++)); do
    # What follows -- is another command's.
    if [[ \${COMP_WORDS[i]} == -- ]]; then
      local IFS=$'\\n'
      COMPREPLY=($(compgen -c -- "$word"; compgen -f -- "$word"))
      return
    fi
  done
  case "$command $before" in
${valueCases(commands)}
  esac
  case $command in
${commands.map((spec) => `    ${spec.name}) COMPREPLY=($(compgen -W "${wordsOf(spec).join(" ")}" -- "$word")) ;;`).join("\n")}
    help) COMPREPLY=($(compgen -W "${commands.map(({ name }) => name).join(" ")}" -- "$word")) ;;
  esac
}
complete -F _quorum_lock ${PROGRAM}`;
}

/** For a file `_quorum-lock` in `$fpath`, which runs at the first completion, or for `source`. */
export function zshCompletion(commands: readonly CommandSpec[]): string {
  return `#compdef ${PROGRAM}
autoload -Uz bashcompinit && bashcompinit
${bashCompletion(commands)}
[[ $funcstack[1] != _${PROGRAM} ]] || _bash_complete -F _quorum_lock`;
}

function wordsOf(spec: CommandSpec): readonly string[] {
  const listed = (spec.positionals ?? []).flatMap(({ values = [] }) => values);
  const rest = spec.runsCommand === true ? ["--"] : [];
  return [...listed, ...Object.keys(spec.options).map((name) => `--${name}`), "--help", ...rest];
}

/** Completes the value of an option, if the values are known. */
function valueCases(commands: readonly CommandSpec[]): string {
  const cases = commands.flatMap((spec) =>
    Object.entries(spec.options)
      .filter(([, { type }]) => type.kind !== "flag")
      .map(([name, { type }]) => {
        const reply =
          type.kind === "word" ? `COMPREPLY=($(compgen -W "${type.words.join(" ")}" -- "$word")); ` : "";
        return `    "${spec.name} --${name}") ${reply}return ;;`;
      }),
  );
  return cases.join("\n");
}
