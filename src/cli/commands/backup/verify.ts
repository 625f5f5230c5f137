import { Command } from "@commander-js/extra-typings";
import { readBackup } from "../../backup/destination.ts";
import { newestBackupIn } from "../../backup/restore_source.ts";
import { verifyVolumes } from "../../backup/verify_volumes.ts";
import { memoryLimitOption } from "../../backup/volume_data.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";
import { printable } from "../../output/table.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Decrypt a backup, verify all of its contents, and print a summary")
    .argument("<file>", "Backup file, or the directory or s3://BUCKET/PREFIX whose newest backup is verified")
    .option(
      "--passphrase-file <file>",
      "Decrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-i, --identity <file>", "Decrypt with the age private key in this file")
    .option("--volumes", "Fail if this host lacks restic (default: only warn)")
    .option("--no-volumes", "Do not read back the volume data")
    .addOption(memoryLimitOption)
    .addHelpText("after", "\nExample:\n  wherry backup verify /mnt/backups/wherry-20261123T120000Z.tar.gz.age")
    .action(async (source, { volumes, memoryLimit, ...flags }) => {
      if (volumes === false && memoryLimit !== undefined)
        throw new UsageError("--memory-limit has no effect with --no-volumes: remove one of them");
      const file = await newestBackupIn(cli, source);
      const { manifest, decryption } = await readBackup(cli, file, flags, { versions: "verifyOnly" });
      const volumeResult =
        volumes === false ? undefined : await verifyVolumes(cli, file, manifest, decryption, memoryLimit);
      const verdict = volumeResult?.wasSkipped ? "objects intact, volume data NOT VERIFIED" : "intact";
      const lines = [
        `Backup:\t${volumeResult?.isComplete === false ? "INCOMPLETE" : verdict}`,
        `Created:\t${manifest.created}, by Wherry ${manifest.wherry}`,
        `Cluster:\t${manifest.clusterUid}`,
        `Revisions:\t${manifest.oldestRevision} to ${manifest.revision}`,
      ];
      await cli.print(alignTabs(lines.join("\n"), kubectlDescribeTabStops));
      for (const line of volumeResult?.lines ?? []) await cli.print(printable(line));
      if (volumeResult?.isComplete === false || (volumeResult?.wasSkipped && volumes === true)) throw new ExitError(1);
    });
}
