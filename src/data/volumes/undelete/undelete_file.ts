/**
 * Brings back a file or directory that a restore with `--path` has replaced. See "Replaced files" in
 * ../trash/DESIGN.md.
 */
import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { waitForReplacedVolumesOnStandbys } from "../replication/wait_for_round.ts";
import { restoreGroup } from "../restore/restore_group.ts";
import { stageVolume } from "../restore/restore_volume.ts";
import { listDeletions, undeleteCommand } from "../trash/deletions.ts";
import { undeleteOperation } from "../trash/marks.ts";
import { purgeFromTrash } from "../trash/operations.ts";
import { reportProgress, type UndeleteContext, type UndeleteRequest, undefinedIfNotFound } from "./undelete_context.ts";
import { chooseDeletion } from "./undelete_plan.ts";

export async function undeleteFile(context: UndeleteContext, request: UndeleteRequest): Promise<void> {
  const { client, nodeRpc, clock } = context;
  const deletion = chooseDeletion(await listDeletions(context), [], request, clock.now());
  const [entry] = deletion.entries;
  if (entry?.file === undefined) throw new Error(`nothing was undeleted: the trash has no data of ${deletion.name}`);
  const { id, nodeName, trashedAtMs } = entry;
  const { claim: claimName, path } = entry.file;
  const claim = await undefinedIfNotFound(
    client.get(persistentVolumeClaimKind, { namespace: deletion.namespace, name: claimName }),
  );
  const volumeName = claim?.status.phase === "Bound" ? claim.spec.volumeName : undefined;
  const volume = volumeName ? await client.get(persistentVolumeKind, { name: volumeName }) : undefined;
  if (volume === undefined || nodeOfVolume(volume) !== nodeName)
    throw new Error(
      `nothing was undeleted: the volume ${claimName} is no longer on node ${nodeName}. Bring it back there, or copy the data from ${entry.path}/${path}`,
    );
  const finishCommand = undeleteCommand(deletion);
  const restore = { trashId: id, volume, nodeName, path, finishCommand, backupTimeMs: trashedAtMs };
  const report = (line: string) => void reportProgress(context, line);
  const [restored] = await restoreGroup([() => stageVolume(context, restore, { report })], () =>
    context.warn(`The volume's services stay stopped until you run: ${finishCommand}`),
  );
  // The entry's files are hard links to those in the volume now.
  await nodeRpc.call(nodeName, purgeFromTrash, { id });
  await context.print(`${path} in the volume ${claimName} has its old data`);
  if (restored?.trashPath !== undefined) await context.print("The data that it replaced is in the trash");
  const replaced = [{ volumeName: volume.metadata.name, holder: nodeName }];
  for (const warning of await waitForReplacedVolumesOnStandbys(context, undeleteOperation, replaced))
    await context.warn(warning);
}
