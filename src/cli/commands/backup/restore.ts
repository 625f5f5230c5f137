import { Command } from "@commander-js/extra-typings";
import { checkEmpty, restoreBackup } from "../../../backup/restore.ts";
import { readBackup } from "../../backup/destination.ts";
import { restoreNamespace } from "../../backup/restore_namespace.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { parseInteger } from "../../flags.ts";
import { absolutePath } from "../../path.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Restore a backup into a new data directory, from which wherry up starts the first server. With --namespace, restore the missing objects of one namespace into the running cluster instead",
    )
    .argument("<file>", "Backup file created by wherry backup")
    .option("--data-dir <dir>", "Empty directory to restore into (default: $WHERRY_DATA_DIR, or /var/lib/wherry)")
    .option(
      "--revision <number>",
      "Restore the state at an earlier revision that the backup contains (default: the latest)",
      parseInteger,
    )
    .option(
      "--passphrase-file <file>",
      "Decrypt with the passphrase in this file (default: $WHERRY_BACKUP_PASSPHRASE, or a prompt)",
    )
    .option("-i, --identity <file>", "Decrypt with the age private key in this file")
    .addHelpText(
      "after",
      "\nExamples:\n  wherry restore /mnt/backups/wherry-20261123T120000Z.tar.gz.age --data-dir /var/lib/wherry\n  wherry restore /mnt/backups/wherry-20261123T120000Z.tar.gz.age --namespace shop",
    )
    .action(async (file, { dataDir: given, revision, ...flags }) => {
      const { env } = cli;
      const { namespace } = cli.flags;
      if (namespace !== undefined) {
        if (given !== undefined)
          throw new UsageError(
            "--namespace and --data-dir cannot be used together: a namespace is restored into the running cluster",
          );
        // Fail on a bad kubeconfig before prompting for a passphrase.
        await cli.session();
        return restoreNamespace(cli, await readBackup(cli, file, flags), namespace, revision);
      }
      const { environment, workingDirectory } = env;
      const dataDir = absolutePath(workingDirectory, given ?? (environment.WHERRY_DATA_DIR || "/var/lib/wherry"));
      await checkEmpty(env.disk, dataDir);
      const backup = await readBackup(cli, file, flags);
      const { manifest } = backup;
      const restored = await restoreBackup(backup, { dataDir, revision }, env);
      await cli.print(
        `Restored the backup of ${manifest.created} into ${dataDir} (revision ${restored.revision}, ${restored.keys} keys)`,
      );
      const settings = Object.entries(manifest.settings).filter(([name, value]) => usual[name] !== value);
      const flagsOfUp = settings.map(([name, value]) => ` --${name} ${value}`).join("");
      await cli.print(`To start the server, run: wherry up --data-dir ${dataDir}${flagsOfUp}`);
      await cli.print(
        "Then join any other servers as new members, each with an empty data directory. For a join token, run: wherry token create",
      );
      if (restored.nodes.length > 0)
        await cli.print(
          `Nodes in the backup: ${restored.nodes.join(", ")}. If a node is permanently lost, delete it so that its pods start elsewhere: wherry delete node NAME`,
        );
    });
}

/** The defaults of `wherry up`. */
const usual: Readonly<Record<string, string>> = {
  "cluster-cidr": "10.42.0.0/16",
  "service-cidr": "10.43.0.0/16",
  "service-node-port-range": "30000-32767",
  "cluster-dns": "10.43.0.10",
  "cluster-domain": "cluster.local",
};
