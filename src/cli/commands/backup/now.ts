import { Command } from "@commander-js/extra-typings";
import { archivePath } from "../../../backup/archive.ts";
import { saveBackup } from "../../../backup/save.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { bucketHelp, isBucket, openDestination, resolveLocation, s3AccessOf } from "../../backup/destination.ts";
import { readEncryptionKey } from "../../backup/keys.ts";
import { memoryLimitOption, prepareVolumeData } from "../../backup/volume_data.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Back up the cluster's objects and keys to an encrypted file, and its volumes and local images with restic",
    )
    .requiredOption("--to <destination>", "Local directory or s3://BUCKET/PREFIX")
    .option(
      "--passphrase-file <file>",
      "Encrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-r, --recipient <key>", "Encrypt to this age public key (age1...); may be repeated", collect)
    .option("--volumes", "Fail if a node lacks restic or does not see the destination (default: only warn)")
    .option("--no-volumes", "Save only the cluster's objects")
    .addOption(memoryLimitOption)
    .addHelpText("after", `${bucketHelp}\n\nExample:\n  wherry backup now --to /mnt/backups`)
    .action(async ({ to, volumes, memoryLimit: memoryLimitBytes, ...flags }) => {
      if (volumes === false && memoryLimitBytes !== undefined)
        throw new UsageError("--memory-limit has no effect with --no-volumes: remove one of them");
      const { api } = await cli.session();
      const destination = await openDestination(cli, to);
      await destination.list();
      const encryption = await readEncryptionKey(cli, flags);
      const target = {
        to: resolveLocation(cli, to),
        s3: isBucket(to) ? await s3AccessOf(cli) : undefined,
        memoryLimitBytes,
      };
      const volumeData =
        volumes === false ? undefined : await prepareVolumeData(cli, { target, destination, encryption });
      const path = archivePath(volumeData?.hasVolumeData ?? false);
      const archive = await api.stream({ method: "GET", path, accept: "*/*" });
      const saved = await saveBackup({ archive, encryption, destination, nowMs: cli.env.clock.now() });
      await cli.print(`${destination.name}/${saved.name} ${formatFileSize(saved.bytes)}, read back and verified`);
      const outcome = await volumeData?.save(saved.name);
      if (outcome === "failed" || (outcome === "unavailable" && volumes === true)) throw new ExitError(1);
    });
}
