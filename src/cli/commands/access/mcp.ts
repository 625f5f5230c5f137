import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { globalOptions } from "../../global_flags.ts";

/** Returns the global flags as they were typed. The only number among them is a duration in milliseconds. */
const globalArguments = (options: Readonly<Record<string, unknown>>) =>
  globalOptions.flatMap((option) =>
    [options[option.attributeName()] ?? []]
      .flat()
      .map((value) => `${option.long}${value === true ? "" : `=${value}${typeof value === "number" ? "ms" : ""}`}`),
  );

export function define(cli: Cli) {
  return new Command()
    .description("Serve the Model Context Protocol on standard input and output, for a coding agent that starts it")
    .addHelpText(
      "after",
      "\nThe tools have the rights of the kubeconfig, so give the agent an invitation of its own: see wherry manual coding-agents.\n\nExample:\n  wherry mcp --kubeconfig ~/.kube/agent",
    )
    .action(async (options) => {
      const { terminal, environment } = cli.env;
      if (terminal.inputIsTerminal) await cli.warn("note: this waits for an agent's requests. To end it, press Ctrl-C");
      const all = globalArguments(options);
      // The person's shell lacks the agent's KUBECONFIG.
      const implied = cli.flags.kubeconfig === undefined && environment.KUBECONFIG && !environment.WHERRY_ACCESS;
      const kubeconfig = implied ? [`--kubeconfig=${environment.KUBECONFIG}`] : [];
      const forPerson = [...kubeconfig, ...all.filter((one) => !one.startsWith("--token="))];
      await (await import("../../mcp/server.ts")).serveTools(cli, { all, forPerson });
    });
}
