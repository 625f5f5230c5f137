import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import type { Cli } from "./cli.ts";

/** Builds one command. Its module is loaded only when that command is run. */
export type DefineCommand = (cli: Cli) => CommandUnknownOpts;

export interface CommandEntry {
  readonly name: string;
  readonly aliases?: readonly string[];
  readonly summary: string;
  /**
   * The kind of argument that shell completion offers: "objects" is TYPE NAME or TYPE/NAME, "pods" is a pod name or
   * TYPE/NAME, "nodes" is node names, "types" is a resource type, and "contexts" is a kubeconfig context.
   */
  readonly completes?: "objects" | "pods" | "nodes" | "types" | "contexts";
  /** Also offers app names as the first argument. With "services", APP/ is completed to APP/SERVICE. */
  readonly completesApps?: "names" | "services";
  readonly load?: () => Promise<{ readonly define: DefineCommand }>;
  /** The example in the `--help` of a command that only groups subcommands. */
  readonly example?: string;
  /**
   * The flags that may come before a subcommand, as in `compose -f FILE up`. Each flag takes a value, and is mapped to
   * its long name. The subcommand receives the long name, because the short name can mean something else there, as in
   * `compose logs -f`.
   */
  readonly leadingFlags?: Readonly<Record<string, string>>;
  /** For a command group that imitates another tool: maps each unsupported subcommand to the command to use instead. */
  readonly unsupportedSubcommands?: Readonly<Record<string, string>>;
  /** If true, flag parsing stops at the first positional argument, because another program's command line follows. */
  readonly stopsFlagsAtFirstArg?: boolean;
  /** If true, a word that is no subcommand is an argument, as in `fork APP NEW` beside `fork list`. */
  readonly takesArguments?: boolean;
  readonly subcommands?: readonly CommandEntry[];
}
