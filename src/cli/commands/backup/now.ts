import { Command } from "@commander-js/extra-typings";
import { backupApiPath } from "../../../data/backup/archive.ts";
import { BackupError } from "../../../data/backup/backup_error.ts";
import { type Encryption, withLowWorkFactor } from "../../../data/backup/encryption.ts";
import { isSameDestination } from "../../../data/backup/schedule.ts";
import {
  findBuiltInSchedule,
  findBuiltInState,
  findScheduleToReplace,
} from "../../../data/volumes/backup/schedule_objects.ts";
import { takeBackup } from "../../../data/volumes/backup/take_backup.ts";
import { DiskError } from "../../../env/disk.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { bucketHelp, isBucket, openDestination, resolveLocation, s3AccessOf } from "../../backup/destination.ts";
import { lowerWorkFactorOnSmallHost, passphraseVariable, readEncryptionKey } from "../../backup/keys.ts";
import { backUpOnServer } from "../../backup/server_job.ts";
import { commandLimitOption, dumpLimitOption, memoryLimitOption, VolumeDataOutput } from "../../backup/volume_data.ts";
import type { Cli } from "../../cli.ts";
import { localNodeName } from "../../client/local_node_name.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

const keyText = (key: Encryption) => ("passphrase" in key ? key.passphrase : key.recipients.toSorted().join());

/** Whether only a server, or only its root, can write to the schedule's destination. */
async function isOutOfReach(cli: Cli, to: string): Promise<boolean> {
  if (isBucket(to)) return false;
  if (cli.env.isClient || (await localNodeName(cli)) === undefined) return true;
  return cli.env.disk.list(to).then(
    () => false,
    (error: unknown) => error instanceof DiskError && error.code === "EACCES",
  );
}

export function define(cli: Cli) {
  return new Command()
    .description(
      "Back up the cluster's objects and keys to an encrypted file, and its volumes, bind mounts and local images with restic",
    )
    .option(
      "--to <destination>",
      "Local directory or s3://BUCKET/PREFIX (default: the schedule's destination, with its settings, or the built-in backups)",
    )
    .option(
      "--passphrase-file <file>",
      "Encrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, the schedule's key for its destination, or a prompt)",
    )
    .option("-r, --recipient <key>", "Encrypt to this age public key (age1...); may be repeated", collect)
    .option("--volumes", "Save volumes, dumps and local images (default, unless the schedule leaves them out)")
    .option("--no-volumes", "Save only the cluster's objects")
    .option("--bind-mounts", "Save the bind mounts of Compose projects (default)")
    .option("--no-bind-mounts", "Leave out the bind mounts of Compose projects")
    .option("--accept-missing", "Back up although this cluster's earlier backups have vanished from the destination")
    .option("--public-images", "Save the images that were pulled without a login (default)")
    .option("--no-public-images", "Leave those images out. A restore pulls an app's images by their digests")
    .addOption(memoryLimitOption)
    .addOption(commandLimitOption)
    .addOption(dumpLimitOption)
    .addHelpText("after", `${bucketHelp}\n\nExamples:\n  wherry backup now\n  wherry backup now --to /mnt/backups`)
    .action(async ({ volumes, bindMounts, publicImages, acceptMissing, ...flags }) => {
      const { memoryLimit: memoryLimitBytes, commandLimit: commandLimitMs, dumpLimit: dumpLimitBytes } = flags;
      const [volumeOnlyFlag] =
        Object.entries({
          "--memory-limit": memoryLimitBytes,
          "--command-limit": commandLimitMs,
          "--dump-limit": dumpLimitBytes,
          "--bind-mounts": bindMounts,
          "--public-images": publicImages,
        }).find(([, value]) => value) ?? [];
      if (volumes === false && volumeOnlyFlag !== undefined)
        throw new UsageError(`${volumeOnlyFlag} has no effect with --no-volumes: remove one of them`);
      const { api } = await cli.session();
      const cluster = await connectVolumeCluster(cli);
      const hasKey =
        (flags.passphraseFile ?? flags.recipient) !== undefined || Boolean(cli.env.environment[passphraseVariable]);
      const builtInSchedule = await findBuiltInSchedule(cluster.client);
      const isBuiltIn = ({ to }: { to: string }) =>
        flags.to !== undefined && isSameDestination(to, resolveLocation(cli, flags.to));
      const named = builtInSchedule && isBuiltIn(builtInSchedule) ? builtInSchedule : undefined;
      const schedule =
        named ??
        (await findScheduleToReplace(cluster.client)) ??
        (flags.to === undefined ? builtInSchedule : undefined);
      const { builtIn } = schedule ?? {};
      if (builtIn && (flags.passphraseFile ?? flags.recipient) !== undefined)
        throw new UsageError(
          "the built-in backups have their own key: to use yours, name another destination with --to",
        );
      const location = flags.to ?? schedule?.to;
      if (location === undefined) {
        const obstacle = (await findBuiltInState(cluster.client))?.obstacle;
        const builtInNote = obstacle === undefined ? "" : `. The built-in backups do not run, because ${obstacle}`;
        throw new UsageError(
          `--to is required without a backup schedule: specify a directory or s3://BUCKET/PREFIX${builtInNote}`,
        );
      }
      const to = resolveLocation(cli, location);
      const defaults = flags.to === undefined ? schedule : undefined;
      // The server takes the backup with the schedule's settings, so it cannot follow any flag.
      const hasSettings = [volumes, bindMounts, publicImages, acceptMissing, volumeOnlyFlag].some(
        (one) => one !== undefined,
      );
      if (defaults && !hasSettings && (builtIn || !hasKey) && (await isOutOfReach(cli, to))) {
        if (!(await backUpOnServer(cli))) throw new ExitError(1);
        return;
      }
      const s3 = isBucket(to) ? (defaults?.s3 ?? (await s3AccessOf(cli))) : undefined;
      const destination = await openDestination(cli, to, s3);
      if (defaults && !isBucket(to) && (await localNodeName(cli)) === undefined)
        throw new UsageError(
          `the schedule's destination ${location} is on the servers: run this command on one. If this host mounts it too, add --to ${to}`,
        );
      // Fail early if the destination is inaccessible.
      await destination.list().catch((error: unknown) => {
        if (!(error instanceof DiskError && error.code === "EACCES")) throw error;
        throw new BackupError(
          `cannot back up to ${to}: permission denied. Run this command as root, or name another destination with --to`,
        );
      });
      const scheduleKey = schedule && isSameDestination(schedule.to, to) ? schedule.encryption : undefined;
      const key = hasKey && !builtIn ? undefined : scheduleKey;
      if (key !== undefined)
        await cli.warn(`Backing up to ${to}, with the key ${builtIn ? "in that directory" : "of the schedule"}`);
      const chosen = key ?? (await readEncryptionKey(cli, flags));
      const isOfSchedule = scheduleKey !== undefined && keyText(scheduleKey) === keyText(chosen);
      // The schedule's own archives have the lighter key derivation, and the server can open no other.
      const encryption = isOfSchedule
        ? withLowWorkFactor(chosen)
        : await lowerWorkFactorOnSmallHost(chosen, cli.env.memoryBytes, cli.warn);
      if (scheduleKey !== undefined && !isOfSchedule)
        await cli.warn(
          `warning: this backup has another key than the schedule's. Keep both: a restore from ${to} needs the key of the newest backup`,
        );
      const stored = defaults?.volumes || defaults?.pausedVolumes;
      const settings = {
        bindMounts: bindMounts ?? stored?.bindMounts ?? true,
        publicImages: publicImages ?? stored?.publicImages,
        commandLimitMs: commandLimitMs ?? stored?.commandLimitMs,
        dumpLimitBytes: dumpLimitBytes ?? stored?.dumpLimitBytes,
      };
      const target = { to, s3, memoryLimitBytes: memoryLimitBytes ?? stored?.memoryLimitBytes };
      const skipsVolumes = (volumes ?? volumeOnlyFlag ?? defaults?.volumes) === false;
      if (skipsVolumes && volumes === undefined)
        await cli.warn("warning: like the schedule, this backup has no volume data. To save it, add --volumes");
      const output = new VolumeDataOutput(cli);
      const { report } = await takeBackup({
        ...cluster,
        destination,
        encryption,
        builtIn,
        acceptMissing,
        random: cli.env.random,
        signal: new AbortController().signal,
        volumes: skipsVolumes ? undefined : { target, settings, onProgress: (progress) => output.show(progress) },
        createArchive: (hasVolumeData) =>
          api.stream({ method: "GET", path: backupApiPath(hasVolumeData), accept: "*/*" }),
        onArchiveSaved: ({ name, bytes }) =>
          cli.print(`${destination.name}/${name} ${formatFileSize(bytes)}, read back and verified`),
      });
      const volumeOutcome = report && (await output.finish(report));
      if (volumeOutcome === "failed") throw new ExitError(1);
    });
}
