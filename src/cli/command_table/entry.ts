import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import type { Cli } from "../cli.ts";

/** Builds one command. Its module is loaded only when that command is run. */
export type DefineCommand = (cli: Cli) => CommandUnknownOpts;

export interface CommandEntry {
  readonly name: string;
  readonly aliases?: readonly string[];
  readonly summary: string;
  readonly group: "node" | "cluster" | "objects" | "workloads" | "pods" | "nodes";
  /** What its arguments are, for completion: TYPE NAME or TYPE/NAME, a pod or TYPE/NAME, nodes, a type alone, or one of the kubeconfig's contexts. */
  readonly takes?: "objects" | "pods" | "nodes" | "types" | "contexts";
  readonly load?: () => Promise<{ readonly define: DefineCommand }>;
  /** For a command that is only a group: its own `--help` shows it. */
  readonly example?: string;
  /**
   * For a group: flags with a value that may precede the subcommand, each with its long name. The subcommand gets the
   * long name, because it may use the letter for something else.
   */
  readonly leadingFlags?: Readonly<Record<string, string>>;
  /** For a group: the commands of the tool that it imitates that it lacks, each with an alternative. */
  readonly missing?: Readonly<Record<string, string>>;
  /** The first argument ends the flags, because the rest is another program's command line. */
  readonly endsFlagsEarly?: boolean;
  readonly subcommands?: readonly Omit<CommandEntry, "group">[];
}
