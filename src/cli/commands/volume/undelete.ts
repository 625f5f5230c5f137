import { Command, Option } from "@commander-js/extra-typings";
import { listDeletions } from "../../../volumes/trash/deletions.ts";
import { undelete } from "../../../volumes/trash/undelete.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { parseSubject, trashJson, trashTable, warnOfUnreachable } from "../../volumes/trash_table.ts";
import { volumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Bring back a deleted namespace or PersistentVolumeClaim with the data of its volumes")
    .argument("[type]", "namespace or pvc")
    .argument("[name]", "Name of the deleted namespace or claim")
    .option("--list", "List the trash of all namespaces, or of the one given with -n")
    .addOption(new Option("-o, --output <format>", "Output format of --list").choices(["json"]))
    .option("--id <id>", "Deletion to bring back, if the name is in the trash more than once")
    .option("--replace", "Replace claims that exist again: restart their pods and move their data to the trash")
    .option("--partial", "Continue if data or objects are missing; a claim without its data stays Pending")
    .addHelpText(
      "after",
      "\nExamples:\n  wherry undelete --list\n  wherry undelete namespace shop\n  wherry undelete pvc data-db-0 -n shop --replace",
    )
    .action(async (type, name, { list, output, id, replace, partial }) => {
      if (list) {
        if (type !== undefined || id !== undefined || replace || partial)
          throw new UsageError("--list cannot be combined with a name, --id, --replace or --partial");
        return printTrash(cli, output === "json");
      }
      if (type === undefined) throw new UsageError('give "namespace NAME" or "pvc NAME", or use --list');
      if (output !== undefined) throw new UsageError("--output can be used only with --list");
      const subject = await parseSubject(cli, type, name);
      const context = { ...(await volumeCluster(cli)), print: cli.print, warn: cli.warn };
      if (!(await undelete(context, { ...subject, id, replace, partial }))) throw new ExitError(1);
    });
}

async function printTrash(cli: Cli, asJson: boolean): Promise<void> {
  const trash = await listDeletions(await volumeCluster(cli), true);
  const wanted = cli.flags.namespace;
  const deletions = trash.deletions.filter(({ namespace }) => wanted === undefined || namespace === wanted);
  await warnOfUnreachable(cli, trash);
  if (asJson) await cli.print(trashJson({ ...trash, deletions }));
  else if (deletions.length > 0) await cli.print(trashTable(deletions, cli.env.clock.now()));
  else await cli.warn(`There is nothing to undelete${wanted === undefined ? "" : ` in the namespace ${wanted}`}.`);
}
