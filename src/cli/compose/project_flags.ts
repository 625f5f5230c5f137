/** The flags that all `wherry compose` commands share. */
import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { UsageError } from "../errors.ts";
import { collect } from "../flags.ts";

export interface ProjectFlags {
  readonly file?: readonly string[] | undefined;
  readonly projectName?: string | undefined;
  readonly projectDirectory?: string | undefined;
  readonly envFile?: readonly string[] | undefined;
  readonly profile?: readonly string[] | undefined;
}

/** Maps each unsupported Docker Compose flag, such as "--rmi <type>", to the reason why it is not supported. */
export type UnsupportedFlags = Readonly<Record<string, string>>;

/**
 * Builds a hidden option for --ansi or --progress. It accepts only `values`, because Wherry always prints progress as
 * plain text.
 */
const plainOutputOption = <Flags extends string>(flags: Flags, values: readonly string[]) =>
  new Option(flags).hideHelp().argParser((value: string) => {
    if (values.includes(value)) return value;
    throw new InvalidArgumentError(`Wherry prints plain text, so it must be ${values.join(" or ")}.`);
  });

/**
 * Creates a `wherry compose` subcommand with the shared flags. If the subcommand needs -f or -p for another option (as
 * in `logs -f`), set `overridesShortF` or `overridesShortP`.
 */
export function composeCommand(
  description: string,
  unsupported: UnsupportedFlags = {},
  { overridesShortF = false, overridesShortP = false } = {},
) {
  const command = new Command()
    .description(description)
    .option(
      overridesShortF ? "--file <file>" : "-f, --file <file>",
      "Compose file; repeatable (default: $COMPOSE_FILE, or compose.yaml here or in a parent directory)",
      collect,
    )
    .option(
      overridesShortP ? "--project-name <name>" : "-p, --project-name <name>",
      "Project name (default: the file's name key, or the directory's name)",
    )
    .option("--project-directory <directory>", "Base of relative paths (default: the first file's directory)")
    .option("--env-file <file>", "File with variables; repeatable (default: .env)", collect)
    .option("--profile <name>", "Profile to enable; repeatable", collect)
    .addOption(plainOutputOption("--ansi <mode>", ["never", "auto"]))
    .addOption(plainOutputOption("--progress <mode>", ["plain", "auto"]));
  const unsupportedFlags = {
    "--parallel <count>": "the nodes decide how many containers start at once",
    ...unsupported,
  };
  for (const [flags, reason] of Object.entries(unsupportedFlags)) {
    const option = new Option(flags).hideHelp();
    command.addOption(option);
    command.on(`option:${option.name()}`, () => {
      throw new UsageError(`${option.long} is not supported, because ${reason}`);
    });
  }
  return command;
}

export function parseCount(text: string): number {
  if (!/^\d+$/.test(text)) throw new InvalidArgumentError("It must be a whole number that is not negative.");
  return Number(text);
}

export const shutdownTimeoutOption = new Option(
  "-t, --timeout <seconds>",
  "Time that containers get to shut down (default: their stop_grace_period)",
).argParser(parseCount);
