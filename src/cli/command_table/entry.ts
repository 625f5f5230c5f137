import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import type { Cli } from "../cli.ts";

/** Builds one command. Its module is loaded only when that command is run. */
export type DefineCommand = (cli: Cli) => CommandUnknownOpts;

export interface CommandEntry {
  readonly name: string;
  readonly aliases?: readonly string[];
  readonly summary: string;
  readonly group: "node" | "cluster" | "objects" | "workloads" | "pods" | "nodes";
  /**
   * The kind of arguments that shell completion offers: "objects" is TYPE NAME or TYPE/NAME, "pods" is a pod name or
   * TYPE/NAME, "nodes" is node names, "types" is a resource type, and "contexts" is a kubeconfig context.
   */
  readonly takes?: "objects" | "pods" | "nodes" | "types" | "contexts";
  readonly load?: () => Promise<{ readonly define: DefineCommand }>;
  /** The example in the `--help` of a command that only groups subcommands. */
  readonly example?: string;
  /**
   * For a group: flags with a value that may precede the subcommand, each with its long name. The subcommand gets the
   * long name, because it may use the letter for something else.
   */
  readonly leadingFlags?: Readonly<Record<string, string>>;
  /** For a group that imitates another tool: that tool's unsupported commands, each mapped to an alternative. */
  readonly missing?: Readonly<Record<string, string>>;
  /** The first argument ends the flags, because the rest is another program's command line. */
  readonly endsFlagsEarly?: boolean;
  readonly subcommands?: readonly Omit<CommandEntry, "group">[];
}
