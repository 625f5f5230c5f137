import { Command, Option } from "@commander-js/extra-typings";
import { hasWorkloads, listDeletions } from "../../../data/volumes/trash/deletions.ts";
import { undelete } from "../../../data/volumes/undelete/undelete.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { nameEarlierFiles } from "../../files/undeleted.ts";
import { parseTrashTarget, printTrashTable, trashJson, warnAboutUnreachableNodes } from "../../volumes/trash_table.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Bring back a removed app, a deleted namespace or volume, or data that a restore replaced")
    .argument("[type]", "app, namespace or pvc; after a restore, path for a bind mount, or file for a part of a volume")
    .argument("[name]", "Name of the app, namespace or claim, the path, or VOLUME/FILE")
    .option("--list", "List the trash of all namespaces, or of the one given with -n")
    .addOption(new Option("-o, --output <format>", "Output format of --list").choices(["json"]))
    .option("--id <id>", "Deletion to bring back, if the name is in the trash more than once")
    .option("--replace", "Replace claims that exist again: restart their pods and move their data to the trash")
    .option("--partial", "Continue if data or objects are missing; a claim without its data stays Pending")
    .option("--allow-mixed", "Continue if the same pods also use a volume from another instant")
    .option("--allow-second-writer", "Re-create a namespace's workload even if another one now writes to its data")
    .option("--allow-new-users", "Continue if the namespace was created again and has other users")
    .addHelpText(
      "after",
      "\nExamples:\n  wherry undelete --list\n  wherry undelete app shop\n  wherry undelete file data/uploads/logo.png -n shop\n  wherry undelete namespace shop\n  wherry undelete pvc data-db-0 -n shop --replace",
    )
    .action(async (type, name, { list, output, id, replace, partial, allowMixed, ...namespaceUndeleteFlags }) => {
      // These two flags are valid only when undeleting a whole app or namespace.
      const usedNamespaceOnlyFlag = namespaceUndeleteFlags.allowNewUsers
        ? "--allow-new-users"
        : namespaceUndeleteFlags.allowSecondWriter && "--allow-second-writer";
      const namespaceOnlyError = new UsageError(
        `${usedNamespaceOnlyFlag} can be used only with "namespace NAME" or "app NAME"`,
      );
      if (list) {
        if (usedNamespaceOnlyFlag) throw namespaceOnlyError;
        if (type !== undefined || id !== undefined || replace || partial || allowMixed)
          throw new UsageError("--list cannot be combined with a name, --id, --replace, --partial or --allow-mixed");
        return printTrash(cli, output === "json");
      }
      if (type === undefined) throw new UsageError('give "app NAME", "namespace NAME" or "pvc NAME", or use --list');
      if (output !== undefined) throw new UsageError("--output can be used only with --list");
      const target = await parseTrashTarget(cli, type, name);
      if (usedNamespaceOnlyFlag && !hasWorkloads(target.kind)) throw namespaceOnlyError;
      const context = { ...(await connectVolumeCluster(cli)), print: cli.print, warn: cli.warn };
      if (!(await undelete(context, { ...target, id, replace, partial, allowMixed, ...namespaceUndeleteFlags })))
        throw new ExitError(1);
      if (target.kind === "app") await nameEarlierFiles(cli, target);
    });
}

async function printTrash(cli: Cli, asJson: boolean): Promise<void> {
  const trash = await listDeletions(await connectVolumeCluster(cli), { withSizes: true });
  const namespaceFlag = cli.flags.namespace;
  const deletions = trash.deletions.filter(
    ({ namespace }) => namespaceFlag === undefined || namespace === namespaceFlag,
  );
  await warnAboutUnreachableNodes(cli, trash);
  if (asJson) await cli.print(trashJson({ ...trash, deletions }));
  else if (deletions.length > 0) await printTrashTable(cli, deletions);
  else
    await cli.warn(
      `There is nothing to undelete${namespaceFlag === undefined ? "" : ` in the namespace ${namespaceFlag}`}.`,
    );
}
