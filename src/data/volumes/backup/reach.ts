/** Finds how far back each namespace can be restored. Pure. */
import { parseBackupName } from "../../backup/names.ts";
import type { Reach } from "../../backup/schedule.ts";
import type { DataManifest } from "./manifest.ts";

/** A backup counts for a namespace if it has some of its data, and none of that data has failed. */
export function reachOfManifests(manifests: Iterable<Pick<DataManifest, "backup" | "items">>): Reach {
  const reach = new Map<string, string>();
  for (const { backup, items } of [...manifests].sort((a, b) => (a.backup < b.backup ? -1 : 1))) {
    const created = parseBackupName(backup)?.created;
    const data = items.filter(({ kind, isReadOnly }) => kind !== "image" && kind !== "dump" && !isReadOnly);
    for (const [namespace, own] of Map.groupBy(data, (item) => item.namespace)) {
      const isGood = own.some(({ snapshot }) => snapshot) && !own.some(({ gap }) => gap?.cause === "failed");
      if (isGood && namespace !== undefined && created !== undefined && !reach.has(namespace))
        reach.set(namespace, created);
    }
  }
  return Object.fromEntries(reach);
}
