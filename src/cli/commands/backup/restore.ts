import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { BackupError } from "../../../backup/backup_error.ts";
import { keyFileName } from "../../../backup/names.ts";
import { namesIn } from "../../../backup/objects.ts";
import { checkEmpty } from "../../../backup/restore.ts";
import { dnsLabelProblems, dnsSubdomainProblems } from "../../../kinds/machinery/names.ts";
import { parseNodeMap } from "../../../volumes/restore/node_map.ts";
import { claimsInBackup, DataRestore } from "../../../volumes/restore/restore_data.ts";
import { restoreNamespace } from "../../../volumes/restore/restore_namespace.ts";
import { restoreCluster } from "../../backup/restore_cluster.ts";
import { restoreContext } from "../../backup/restore_context.ts";
import { openSource, parsePointInTime } from "../../backup/restore_source.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { commaSeparated, parseInteger } from "../../flags.ts";
import { absolutePath, baseName } from "../../path.ts";

const examples = `
Examples:
  wherry restore /mnt/backups --data-dir /var/lib/wherry
  wherry restore /mnt/backups/wherry-20261123T120000Z.tar.gz.age --namespace shop
  wherry restore /mnt/backups --at 2d -n shop --volume data --new-name data-old
  wherry restore /mnt/backups -n shop --volume uploads --path images/logo.png --in-place
  wherry restore /mnt/backups -n shop --dump db-0 > shop.sql`;

type Scope = "cluster" | "namespace" | "volume" | "dump";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Restore a backup into a new data directory, from which wherry up starts the first server; wherry up --restore does both. With --namespace or --volume, restore into the running cluster instead",
    )
    .argument("<source>", "Backup file, or the directory or s3://BUCKET/PREFIX that contains the backups")
    .option(
      "--at <time>",
      "Use the last backup up to this time, date or age, such as 2026-11-23T12:00:00Z or 2d (default: the newest)",
      (text) => parsePointInTime(text, cli.env.clock.now()),
    )
    .option("--data-dir <dir>", "Empty directory to restore into (default: $WHERRY_DATA_DIR, or /var/lib/wherry)")
    .option("--volume <claim>", "Restore only the data of this PersistentVolumeClaim")
    .option("--path <path>", "Restore only this file or directory, relative to the root of --volume", parseInnerPath)
    .option(
      "--in-place",
      "Replace the data of existing claims. Their pods are restarted, and the old data goes to the trash",
    )
    .option("--new-name <name>", "Restore the namespace, or the claim of --volume, under this name")
    .option("--map-node <old=new>", "Restore the volumes of node OLD onto node NEW; repeatable", commaSeparated)
    .option("--dump <pod>", "Write the saved output of this pod's dump command to standard output")
    .option("--no-volumes", "Restore only the objects, without volume data and images")
    .option("--allow-empty", "Give a namespace's claim a new, empty volume if its data is gone and not in the backup")
    .option(
      "--revision <number>",
      "Restore the objects at an earlier revision that the backup contains (default: the latest)",
      parseInteger,
    )
    .option(
      "--passphrase-file <file>",
      "Decrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-i, --identity <file>", "Decrypt with the age private key in this file")
    .addOption(new Option("--starting", "Set by wherry up --restore").hideHelp())
    .addHelpText("after", examples)
    .action(async (given, flags) => {
      const { env } = cli;
      const { volume, dump, path, newName, revision, inPlace = false } = flags;
      const scope = scopeOf(cli, flags);
      checkFlags(scope, flags);
      if (scope === "cluster") {
        const { environment, workingDirectory } = env;
        const dataDir = absolutePath(
          workingDirectory,
          flags.dataDir ?? (environment.WHERRY_DATA_DIR || "/var/lib/wherry"),
        );
        await checkEmpty(env.disk, dataDir);
        return restoreCluster(cli, await openSource(cli, given, flags), { ...flags, dataDir });
      }
      // Fail on a bad kubeconfig before prompting for a passphrase.
      const { namespace } = await cli.session();
      const source = await openSource(cli, given, flags);
      const nodeMap = parseNodeMap(flags.mapNode ?? [], namesIn(source.backup, "nodes", revision));
      const context = await restoreContext(cli);
      const data = await DataRestore.open(context, source, nodeMap);
      if (scope === "namespace" && (data !== undefined || !(inPlace || flags.mapNode))) {
        if (await restoreNamespace(context, source.backup, namespace, revision, { ...flags, data })) return;
        throw new ExitError(1);
      }
      if (data === undefined)
        throw new BackupError(
          `${source.path} has NO VOLUME DATA, so nothing was restored: it was made without volumes, or ${keyFileName(baseName(source.path))} is missing beside it`,
        );
      if (dump !== undefined) {
        for await (const chunk of await data.readDump(namespace, dump)) await env.terminal.write(chunk);
        return;
      }
      const { claims, volumes } = claimsInBackup(source.backup, namespace, revision, env.random);
      const claim = claims.find(({ metadata, spec }) => metadata.name === volume || spec.volumeName === volume);
      if (claim === undefined)
        throw new UsageError(
          `the backup has no claim ${volume} in the namespace ${namespace}. Its claims there are: ${claims.map(({ metadata }) => metadata.name).join(", ") || "none"}`,
        );
      await data.restoreClaim(claim, volumes, { namespace, name: newName ?? claim.metadata.name, inPlace, path });
    });
}

type Flags = Readonly<Record<string, unknown>> & { readonly newName?: string };

function scopeOf(cli: Cli, { volume, dump }: Flags): Scope {
  if (dump !== undefined) return "dump";
  if (volume !== undefined) return "volume";
  return cli.flags.namespace === undefined ? "cluster" : "namespace";
}

const scopesOfFlags: readonly (readonly [key: string, flag: string, scopes: readonly Scope[], rule: string])[] = [
  ["dataDir", "--data-dir", ["cluster"], "a namespace or volume is restored into the running cluster"],
  ["volume", "--volume", ["volume"], "a dump belongs to a pod"],
  ["path", "--path", ["volume"], "it requires --volume"],
  ["inPlace", "--in-place", ["namespace", "volume"], "it requires --namespace or --volume"],
  ["newName", "--new-name", ["namespace", "volume"], "it requires --namespace or --volume"],
  ["allowEmpty", "--allow-empty", ["namespace"], "it requires --namespace, without --volume"],
  ["mapNode", "--map-node", ["cluster", "namespace", "volume"], "a dump is not written to a node"],
  ["revision", "--revision", ["cluster", "namespace", "volume"], "a dump has no revisions"],
];

function checkFlags(scope: Scope, flags: Flags): void {
  for (const [key, flag, scopes, rule] of scopesOfFlags)
    if (flags[key] !== undefined && !scopes.includes(scope))
      throw new UsageError(
        scope === "cluster"
          ? `${flag} cannot be used here: ${rule}`
          : `--${scope} and ${flag} cannot be used together: ${rule}`,
      );
  const needsData = scope === "volume" || scope === "dump" ? `--${scope}` : flags.inPlace && "--in-place";
  if (flags.volumes === false && needsData)
    throw new UsageError(`--no-volumes and ${needsData} cannot be used together`);
  const { newName } = flags;
  const [problem] =
    newName === undefined ? [] : (scope === "volume" ? dnsSubdomainProblems : dnsLabelProblems)(newName);
  if (problem !== undefined) throw new UsageError(`--new-name "${newName}" is invalid: ${problem}`);
}

function parseInnerPath(text: string): string {
  const parts = text.split("/").filter((part) => part !== "" && part !== ".");
  if (parts.length > 0 && !parts.includes("..")) return parts.join("/");
  throw new InvalidArgumentError('It must be a file or directory inside the volume, without "..".');
}
