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
  readonly subcommands?: readonly Omit<CommandEntry, "group">[];
}
