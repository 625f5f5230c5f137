import { Command, Option } from "@commander-js/extra-typings";
import { findLocalNode } from "../../../cluster/installation/local_node.ts";
import { nodeService, witnessService } from "../../../cluster/installation/service.ts";
import { isUpgradeRunning, Upgrade, upgradePath } from "../../../cluster/upgrade/status.ts";
import { describeError } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { goJson } from "../../../lib/json/go_json.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { parseDurationMs } from "../../flags.ts";
import { absolutePath } from "../../path.ts";
import { findArchives, type LocalArchive, uploadArchives, verifyArchive } from "../../upgrade/archive.ts";
import { checkNodesAgainstArchive } from "../../upgrade/check_nodes.ts";
import { followUpgrade, readUpgrade, upgradeLines } from "../../upgrade/progress.ts";

export function define(cli: Cli) {
  const startFlags = ["sha256", "rollback", "timeout", "soak", "skipBackup"];
  return new Command()
    .description("Upgrade every node from a release archive, one node at a time. Pods keep running")
    .argument(
      "[archive...]",
      "wherry-VERSION-linux-ARCH.tar.xz or an executable for each architecture, or a directory of archives",
    )
    .option("--sha256 <checksum>", "Expected checksum of the archive (default: from SHA256SUMS in its directory)")
    .addOption(new Option("--rollback", "Return to the version before the last upgrade").conflicts(["sha256", "soak"]))
    .addOption(
      new Option("--local", "With --rollback: replace only this host's executable, without the API").conflicts([
        "timeout",
        "skipBackup",
      ]),
    )
    .option("--data-dir <dir>", "With --local: data directory of the node (default: that of this host's node)")
    .option(
      "--timeout <duration>",
      "Time that each node has to become healthy before it is rolled back (default: 3m)",
      parseDurationMs,
    )
    .option(
      "--soak <duration>",
      "Time that a node must stay healthy before the next one is upgraded (default: 20s)",
      parseDurationMs,
    )
    .option("--skip-backup", "Do not take a backup first")
    .addOption(new Option("--status", "Show the current or last upgrade").conflicts([...startFlags, "wait"]))
    .addOption(new Option("--wait", "Follow the current upgrade until it ends").conflicts(startFlags))
    .addOption(new Option("-o, --output <format>", "Output format of --status").choices(["json"] as const))
    .addHelpText(
      "after",
      "\nThe cluster performs the upgrade, so it continues if you interrupt this command. If a node does not become healthy, that node is rolled back and the upgrade stops.\n\nExamples:\n  wherry upgrade wherry-VERSION-linux-amd64.tar.xz\n  wherry upgrade wherry-VERSION-linux-amd64.tar.xz wherry-VERSION-linux-arm64.tar.xz\n  wherry upgrade --status\n  wherry upgrade --rollback\n  wherry upgrade --rollback --local",
    )
    .action(async (files, options) => {
      const { sha256, rollback, local, dataDir, timeout = 180_000, soak, skipBackup, status, wait, output } = options;
      if ([files[0], rollback, status, wait].filter((argument) => argument !== undefined).length !== 1)
        throw new UsageError("specify an archive, or one of --rollback, --status and --wait");
      if (output !== undefined && status !== true) throw new UsageError("--output requires --status");
      if (timeout < 10_000 || timeout > 3_600_000) throw new UsageError("--timeout must be between 10s and 1h");
      if (soak !== undefined && (soak < 0 || soak > 3_600_000))
        throw new UsageError("--soak must be between 0s and 1h");
      if (local === true && rollback !== true) throw new UsageError("--local requires --rollback");
      if (dataDir !== undefined && local !== true) throw new UsageError("--data-dir requires --rollback --local");
      if (local === true) return rollBackHost(cli, dataDir);
      const archives = await verifiedArchives(cli, files, sha256);
      const latestUpgrade = await readUpgrade(cli).catch((error: unknown) => {
        if (rollback !== true || (error instanceof StatusError && error.code < 500)) throw error;
        throw new Error(
          `${describeError(error)}\nTo roll back without the API, run "wherry upgrade --rollback --local" on each host`,
        );
      });
      if (output === "json") return cli.print(goJson({ ...(latestUpgrade && { upgrade: latestUpgrade }) }, "  "));
      if (status === true || wait === true) {
        if (latestUpgrade === undefined) return cli.print("No upgrade has run in this cluster.");
        if (wait === true) return followUpgrade(cli, latestUpgrade);
        const state = `State: ${latestUpgrade.phase}${latestUpgrade.error === undefined ? "" : `: ${latestUpgrade.error}`}`;
        return cli.print([...upgradeLines(latestUpgrade), state].join("\n"));
      }
      const isSameUpgrade = rollback
        ? latestUpgrade?.archive === undefined
        : archives.some((a) => a.sha256 === latestUpgrade?.archive?.sha256);
      if (latestUpgrade !== undefined && isUpgradeRunning(latestUpgrade) && isSameUpgrade)
        return followUpgrade(cli, latestUpgrade);
      const [timeoutSeconds, soakSeconds] = [timeout, soak].map((ms) => ms && Math.ceil(ms / 1000));
      await followUpgrade(
        cli,
        await startUpgrade(cli, archives, { rollback, skipBackup, timeoutSeconds, soakSeconds }),
      );
    });
}

async function verifiedArchives(cli: Cli, archivePaths: readonly string[], sha256: string | undefined) {
  const files = await findArchives(cli, archivePaths);
  if (sha256 !== undefined && files.length > 1)
    throw new UsageError("--sha256 applies to one archive: list several in a SHA256SUMS file beside them");
  const archives: LocalArchive[] = [];
  for (const file of files) archives.push(await verifyArchive(cli, file, sha256));
  return archives;
}

async function startUpgrade(cli: Cli, archives: readonly LocalArchive[], settings: object): Promise<Upgrade> {
  const { api } = await cli.session();
  if (archives[0] !== undefined) await checkNodesAgainstArchive(cli, archives[0]);
  const node = await uploadArchives(cli, archives);
  const [mainArchive, ...others] = archives.map(({ sha256, size }) => ({ sha256, size }));
  // A single server of 0.2.0 rejects `otherArchives`, even if the list is empty.
  const otherArchives = others.length === 0 ? undefined : others;
  const body = { ...settings, archive: mainArchive && { ...mainArchive, node }, otherArchives };
  return Upgrade.parse(await api.json({ method: "POST", path: upgradePath, body }));
}

async function rollBackHost(cli: Cli, dataDirFlag: string | undefined): Promise<void> {
  const { env } = cli;
  if (env.rollBackLocally === undefined) throw new Error("--local is not available in this build");
  const flags = { dataDir: dataDirFlag === undefined ? undefined : absolutePath(env.workingDirectory, dataDirFlag) };
  const localNodes = [];
  for (const kind of [nodeService, witnessService])
    localNodes.push({ kind, ...(await findLocalNode(env, flags, kind)) });
  const node = localNodes.find(({ record }) => record !== undefined) ?? localNodes[0];
  const { executable, from, to } = await env.rollBackLocally(node?.dataDir ?? nodeService.defaultDataDir);
  const units = localNodes.filter(({ isService, record }) => isService && record?.executable === executable);
  const restartHint =
    units.length === 0 ? "" : `:\n  systemctl restart ${units.map(({ kind }) => kind.unit).join(" ")}`;
  await cli.print(
    `Replaced ${executable}: ${from} with ${to}. Restart Wherry to use it (pods keep running)${restartHint}`,
  );
}
