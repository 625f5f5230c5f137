/** Tells the owner about deleted volumes whose data is newer than what a restore would create. */
import { abortAfter, rfc3339 } from "../../../env/clock.ts";
import type { VolumeCluster } from "../cluster.ts";
import { listDeletions, oneEntryPerVolume } from "../trash/deletions.ts";
import type { DataPlan } from "./plan_data.ts";

const timeoutMs = 10_000;

/** Returns a warning for each such volume. A trash that cannot be read does not stop the restore. */
export async function newerDataInTrash(cluster: VolumeCluster, { namespace, groups }: DataPlan): Promise<string[]> {
  const created = groups.flat().filter(({ action, write, claimName }) => action === "create" && write && claimName);
  if (created.length === 0) return [];
  const { signal, cancel } = abortAfter(cluster.clock, timeoutMs);
  const trash = await listDeletions(cluster, { signal })
    .catch(() => undefined)
    .finally(cancel);
  return created.flatMap(({ claimName, saved }) => {
    const deletion = trash?.deletions.find(
      (each) =>
        each.reason === "deleted" &&
        oneEntryPerVolume(each).some(({ volume }) => volume.spec.claimRef?.uid === saved?.claim?.metadata.uid),
    );
    if (deletion === undefined) return [];
    const until = deletion.keptBecause === undefined ? ` until ${rfc3339(deletion.expiresAtMs)}` : "";
    return [
      `the trash has newer data of the volume ${claimName}, from ${rfc3339(deletion.deletedAtMs)}, and keeps it${until}. To use it, run this after the restore: wherry undelete pvc ${claimName} -n ${namespace} --id ${deletion.id} --replace`,
    ];
  });
}
