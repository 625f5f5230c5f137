import { Command } from "@commander-js/extra-typings";
import { readLines } from "../../../client/rest/watch.ts";
import { type Deletion, isMissingPrimaryData, purgeDeletion } from "../../../data/volumes/trash/deletions.ts";
import { purgeFromTrash } from "../../../data/volumes/trash/operations.ts";
import { claimOfApp, selectForPurge } from "../../../data/volumes/undelete/purge_selection.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { parseTrashTarget, trashTable, warnAboutUnreachableNodes } from "../../volumes/trash_table.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Permanently delete volumes, and the objects that were kept with them, from the trash. This includes the files that were saved from containers, and data that never expires, such as data that a restore from a backup replaced",
    )
    .argument(
      "[type]",
      "namespace (includes its saved files, and claims that were deleted separately), app, pvc, path or file",
    )
    .argument("[name]", "Name of the namespace, app or claim, the path, or VOLUME/FILE")
    .option("--id <id>", 'Purge one entry, as listed by "wherry volume list --trash"')
    .option("--all", "Purge the trash of all namespaces, or of the one given with -n")
    .option("-y, --yes", "Do not ask for confirmation")
    .addHelpText("after", "\nExamples:\n  wherry volume purge namespace shop\n  wherry volume purge --all --yes")
    .action(async (type, name, { id, all, yes }) => {
      // Require either --all or a specific deletion, but not both.
      if ((all === true) === (type !== undefined || id !== undefined))
        throw new UsageError('give either "namespace NAME", "pvc NAME" or --id, or else --all');
      const target = type === undefined ? undefined : await parseTrashTarget(cli, type, name);
      if (target === undefined) rejectEmptyNamespace(cli.flags);
      const namespace = target?.namespace ?? cli.flags.namespace;
      const cluster = await connectVolumeCluster(cli);
      const isInScope = (each: { readonly id: string; readonly namespace: string }) =>
        (id === undefined || each.id === id) && (namespace === undefined || each.namespace === namespace);
      const isWholeNamespace = target === undefined || target.kind === "namespace";
      const select = (each: Deletion) => {
        if (!isInScope(each)) return undefined;
        if (isWholeNamespace || (each.kind === target.kind && each.name === target.name)) return each;
        return target.kind === "pvc" && each.kind === "app" ? claimOfApp(each, target.name) : undefined;
      };
      const context = { ...cluster, print: cli.print, warn: cli.warn };
      const { trash, selected, pendingIds } = await selectForPurge(context, select);
      await warnAboutUnreachableNodes(cli, trash);
      const files = isWholeNamespace ? trash.savedFiles.filter(isInScope) : [];
      const isEmpty = selected.length + files.length === 0;
      if (isEmpty && !all)
        throw new Error("nothing in the trash matches. To see what is there: wherry volume list --trash -A");
      if (isEmpty) await cli.print("There is nothing to purge.");
      else if (!yes && !(await confirm(cli, trashTable(selected, cli.env.clock.now(), files))))
        return cli.print("Nothing was purged.");
      for (const deletion of selected.filter((each) => !pendingIds.includes(each.id))) {
        await purgeDeletion(cluster, deletion);
        await cli.print(`${deletion.kind}/${deletion.name} purged (${deletion.id})`);
      }
      for (const { nodeName, app, service, id } of files) {
        await cluster.nodeRpc.call(nodeName, purgeFromTrash, { id });
        await cli.print(`files/${app}/${service} purged (${id})`);
      }
      if (pendingIds.length > 0)
        throw new Error(
          `did not purge ${pendingIds.join(", ")}, because a volume is still being deleted. To see which, run: wherry get pv. When it is gone, run this command again`,
        );
      // Unreachable nodes were not purged. They may still hold data that the user wanted to purge in two cases: with
      // --all, or if some of the selected data was not found on any reachable node.
      const dataMayRemain = all || selected.some(isMissingPrimaryData);
      if (trash.unreachableNodes.size > 0 && dataMayRemain)
        throw new Error(
          `data may remain on ${[...trash.unreachableNodes.keys()].join(", ")}. When it is reachable again, see: wherry undelete --list`,
        );
    });
}

async function confirm(cli: Cli, table: string): Promise<boolean> {
  const { terminal } = cli.env;
  if (!terminal.inputIsTerminal)
    throw new UsageError("cannot ask for confirmation because standard input is not a terminal: use --yes");
  await cli.print(`This permanently deletes:\n${table}`);
  await terminal.write("Continue? (yes/no) ");
  for await (const line of readLines(terminal.input())) return line.trim() === "yes";
  return false;
}
