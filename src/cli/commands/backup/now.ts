import { Command } from "@commander-js/extra-typings";
import { saveBackup } from "../../../backup/save.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { bucketHelp, openDestination } from "../../backup/destination.ts";
import { readEncryptionKey } from "../../backup/keys.ts";
import type { Cli } from "../../cli.ts";
import { collect } from "../../flags.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Back up the cluster to one encrypted file: its objects, its CA and the encryption key for its Secrets",
    )
    .requiredOption("--to <destination>", "Local directory or s3://BUCKET/PREFIX")
    .option(
      "--passphrase-file <file>",
      "Encrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-r, --recipient <key>", "Encrypt to this age public key (age1...); may be repeated", collect)
    .addHelpText("after", `${bucketHelp}\n\nExample:\n  wherry backup now --to /mnt/backups`)
    .action(async ({ to, ...flags }) => {
      const { api } = await cli.session();
      const destination = await openDestination(cli, to);
      await destination.list();
      const encryption = await readEncryptionKey(cli, flags);
      const archive = await api.stream({ method: "GET", path: "/wherry/v1/backup", accept: "*/*" });
      const saved = await saveBackup({ archive, encryption, destination, nowMs: cli.env.clock.now() });
      await cli.print(`${destination.name}/${saved.name} ${formatFileSize(saved.bytes)}, read back and verified`);
    });
}
