import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";

/**
 * The completion script for each shell. Each script gets its candidates from `wherry __complete -- WORD...`, where the
 * last WORD is the one being completed. The script calls Wherry by the name or path that the user typed.
 */
const scripts: Readonly<Record<string, string>> = {
  bash: `# In ~/.bashrc: source <(wherry completion bash)
_wherry() {
  local line
  COMPREPLY=()
  while IFS= read -r line; do COMPREPLY+=("$line"); done < <("\${COMP_WORDS[0]}" __complete -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -o default -F _wherry wherry
`,
  zsh: `# In ~/.zshrc, after compinit: source <(wherry completion zsh)
_wherry() {
  local -a found
  found=("\${(@f)$("\${words[1]}" __complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)}")
  if [[ -n "\${found[1]}" ]]; then compadd -a found; else _files; fi
}
compdef _wherry wherry
`,
  fish: `# In ~/.config/fish/config.fish: wherry completion fish | source
function __wherry_complete
  set -l typed (commandline -opc)
  set -l program $typed[1]
  set -e typed[1]
  $program __complete -- $typed (commandline -ct) 2>/dev/null
end
complete -c wherry --no-files -a '(__wherry_complete)'
complete -c wherry -s f -l filename -r --force-files
`,
};

export function define(cli: Cli) {
  return new Command()
    .description("Print a shell completion script for commands, apps, resource types and object names")
    .argument("[shell]", "bash, zsh or fish")
    .addHelpText("after", "\nExample:\n  source <(wherry completion bash)")
    .action(async (shell) => {
      const script = Object.hasOwn(scripts, shell ?? "") ? scripts[shell ?? ""] : undefined;
      if (script === undefined)
        throw new UsageError(
          shell === undefined
            ? "specify a shell: bash, zsh or fish"
            : `unsupported shell "${shell}": use bash, zsh or fish`,
        );
      await cli.env.terminal.write(script);
    });
}
