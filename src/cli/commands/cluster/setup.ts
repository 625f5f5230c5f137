import { Command, Option } from "@commander-js/extra-typings";
import { joinRoles } from "../../../wherry_api/cluster/bootstrap_token.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { setUp } from "../../setup/set_up.ts";
import { hostOf } from "./connect.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Install Wherry on a host over SSH, start it, and log this computer in. With --role, add the host to the current cluster",
    )
    .argument("<host>", "SSH destination as USER@HOST. The user must be root or be allowed to use sudo")
    .argument("[join-flags...]", 'After "--": flags for wherry join on a new server, agent or witness')
    .addOption(
      new Option(
        "--role <role>",
        "Add the host to the current cluster in this role (default: create a cluster)",
      ).choices([...joinRoles, "relay"] as const),
    )
    .option(
      "--from <path>",
      "Directory or URL with the package and its SHA256SUMS (default: beside this executable, or else the release)",
    )
    .option("--name <name>", "Name of the new cluster's context (default: the hostname)")
    .option("--address <address>", "Public name or IP address of a relay (default: the one that ssh connects to)")
    .option("--replace", "With --yes, also replace a relay that still answers, or take one from another cluster")
    .option(
      "--swap",
      "Add a swap file to a first server or an agent; the apps' secrets can then reach the disk (default: part of the question below 1 GB of memory)",
    )
    .option("--no-swap", "Do not add a swap file")
    .option("-y, --yes", "Do not ask for confirmation. Adds no swap without --swap")
    .addHelpText(
      "after",
      "\nShows its changes, and asks once. If it is interrupted, run it again. A second run only logs this computer in, or upgrades a relay.\n\nExamples:\n  wherry setup admin@192.168.1.20\n  wherry setup admin@192.168.1.21 --role server\n  wherry setup root@203.0.113.9 --role relay",
    )
    .action(async (target, joinFlags, options) => {
      const { role, from, name, address, replace, swap } = options;
      if (joinFlags.length !== (cli.afterDash?.length ?? 0))
        throw new UsageError('expected one host: set up one at a time, and put flags for wherry join after "--"');
      if (joinFlags.length > 0 && (role === undefined || role === "relay"))
        throw new UsageError('flags after "--" need --role server, agent or witness');
      if (role !== "relay" && (address !== undefined || replace === true))
        throw new UsageError(`${address === undefined ? "--replace" : "--address"} needs --role relay`);
      if (swap === true && role !== undefined && role !== "agent")
        throw new UsageError(
          `--swap cannot be used with --role ${role}, because only a single server or an agent gets a swap file`,
        );
      if (role !== undefined && name !== undefined)
        throw new UsageError(
          "--name names a new cluster's context, so it cannot be used with --role. To choose the cluster, use --context",
        );
      if (role === undefined && cli.flags.context !== undefined)
        throw new UsageError("--context chooses the cluster for --role. To name a new cluster's context, use --name");
      if (from === "" || name === "")
        throw new UsageError(`${from === "" ? "--from" : "--name"} is empty: give a value, or omit the flag`);
      await setUp(cli, { ...options, target, name: name ?? hostOf(target) });
    });
}
