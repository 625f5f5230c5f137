import { Command } from "@commander-js/extra-typings";
import { backupApiPath } from "../../../data/backup/archive.ts";
import { saveBackup } from "../../../data/backup/save.ts";
import { checkDestination } from "../../../data/volumes/backup/destination_history.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { bucketHelp, isBucket, openDestination, resolveLocation, s3AccessOf } from "../../backup/destination.ts";
import { lowerWorkFactorOnSmallHost, readEncryptionKey } from "../../backup/keys.ts";
import {
  commandLimitOption,
  dumpLimitOption,
  memoryLimitOption,
  prepareVolumeDataBackup,
} from "../../backup/volume_data.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Back up the cluster's objects and keys to an encrypted file, and its volumes, bind mounts and local images with restic",
    )
    .requiredOption("--to <destination>", "Local directory or s3://BUCKET/PREFIX")
    .option(
      "--passphrase-file <file>",
      "Encrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-r, --recipient <key>", "Encrypt to this age public key (age1...); may be repeated", collect)
    .option("--volumes", "Fail if a node lacks restic or does not see the destination (default: only warn)")
    .option("--no-volumes", "Save only the cluster's objects")
    .option("--bind-mounts", "Save the bind mounts of Compose projects (default)")
    .option("--no-bind-mounts", "Leave out the bind mounts of Compose projects")
    .option("--accept-missing", "Back up although this cluster's earlier backups have vanished from the destination")
    .option("--public-images", "Save the images that were pulled without a login (default)")
    .option("--no-public-images", "Leave those images out. A restore pulls an app's images by their digests")
    .addOption(memoryLimitOption)
    .addOption(commandLimitOption)
    .addOption(dumpLimitOption)
    .addHelpText("after", `${bucketHelp}\n\nExample:\n  wherry backup now --to /mnt/backups`)
    .action(async ({ to, volumes, bindMounts, publicImages, acceptMissing, ...flags }) => {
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
      const destination = await openDestination(cli, to);
      // Fail early if the destination is inaccessible.
      await destination.list();
      const encryption = await lowerWorkFactorOnSmallHost(
        await readEncryptionKey(cli, flags),
        cli.env.memoryBytes,
        cli.warn,
      );
      await checkDestination((await connectVolumeCluster(cli)).client, destination, { acceptMissing });
      const settings = { bindMounts: bindMounts ?? true, publicImages, commandLimitMs, dumpLimitBytes };
      const target = {
        to: resolveLocation(cli, to),
        s3: isBucket(to) ? await s3AccessOf(cli) : undefined,
        memoryLimitBytes,
      };
      const volumeData =
        volumes === false
          ? undefined
          : await prepareVolumeDataBackup(cli, { target, destination, encryption, settings });
      const path = backupApiPath(volumeData?.hasVolumeData ?? false);
      const archive = await api.stream({ method: "GET", path, accept: "*/*" });
      const saved = await saveBackup({ archive, encryption, destination, nowMs: cli.env.clock.now() });
      await cli.print(`${destination.name}/${saved.name} ${formatFileSize(saved.bytes)}, read back and verified`);
      const volumeOutcome = await volumeData?.save(saved.name, saved.sha256);
      // "unavailable" means that a node lacks restic or cannot access the destination. That is an error only with an
      // explicit --volumes.
      if (volumeOutcome === "failed" || (volumeOutcome === "unavailable" && volumes === true)) throw new ExitError(1);
    });
}
