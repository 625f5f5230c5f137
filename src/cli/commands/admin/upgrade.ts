import { Command, Option } from "@commander-js/extra-typings";
import { goJson } from "../../../lib/json/go_json.ts";
import { isRunning, Upgrade, upgradePath } from "../../../upgrade/status.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { durationMs } from "../../flags.ts";
import { uploadArchive, verifyArchive } from "../../upgrade/archive.ts";
import { followUpgrade, readUpgrade, upgradeLines } from "../../upgrade/progress.ts";

export function define(cli: Cli) {
  const startFlags = ["sha256", "rollback", "timeout", "skipBackup"];
  return new Command()
    .description("Upgrade every node from a release archive, one node at a time. Pods keep running")
    .argument("[archive]", "Path of wherry-VERSION-linux-amd64.tar.xz")
    .option("--sha256 <checksum>", "Expected checksum of the archive (default: from SHA256SUMS in its directory)")
    .addOption(new Option("--rollback", "Return to the version before the last upgrade").conflicts("sha256"))
    .option(
      "--timeout <duration>",
      "Time that each node has to become healthy before it is rolled back (default: 3m)",
      durationMs,
    )
    .option("--skip-backup", "Do not take a backup first")
    .addOption(new Option("--status", "Show the current or last upgrade").conflicts([...startFlags, "wait"]))
    .addOption(new Option("--wait", "Follow the current upgrade until it ends").conflicts(startFlags))
    .addOption(new Option("-o, --output <format>", "Output format of --status").choices(["json"] as const))
    .addHelpText(
      "after",
      "\nThe cluster performs the upgrade, so it continues if you interrupt this command. If a node does not become healthy, that node is rolled back and the upgrade stops.\n\nExamples:\n  wherry upgrade wherry-0.2.1-linux-amd64.tar.xz\n  wherry upgrade --status\n  wherry upgrade --rollback",
    )
    .action(async (file, { sha256, rollback, timeout = 180_000, skipBackup, status, wait, output }) => {
      if ([file, rollback, status, wait].filter((given) => given !== undefined).length !== 1)
        throw new UsageError("specify an archive, or one of --rollback, --status and --wait");
      if (output !== undefined && status !== true) throw new UsageError("--output requires --status");
      if (timeout < 10_000 || timeout > 3_600_000) throw new UsageError("--timeout must be between 10s and 1h");
      const local = file === undefined ? undefined : await verifyArchive(cli, file, sha256);
      const last = await readUpgrade(cli);
      if (output === "json") return cli.print(goJson({ ...(last && { upgrade: last }) }, "  "));
      if (status === true || wait === true) {
        if (last === undefined) return cli.print("No upgrade has run in this cluster.");
        if (wait === true) return followUpgrade(cli, last);
        const state = `State: ${last.phase}${last.error === undefined ? "" : `: ${last.error}`}`;
        return cli.print([...upgradeLines(last), state].join("\n"));
      }
      if (last !== undefined && isRunning(last) && last.archive?.sha256 === local?.sha256)
        return followUpgrade(cli, last);
      const archive = local && { sha256: local.sha256, size: local.size, node: await uploadArchive(cli, local) };
      const body = { archive, rollback, skipBackup, timeoutSeconds: Math.round(timeout / 1000) };
      const { api } = await cli.session();
      await followUpgrade(cli, Upgrade.parse(await api.json({ method: "POST", path: upgradePath, body })));
    });
}
