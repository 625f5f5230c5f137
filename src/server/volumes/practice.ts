/** Quarantines a cluster that was restored for practice. See "Quarantine" in data/volumes/restore/DESIGN.md. */
import type { Client } from "../../client/client.ts";
import type { ClusterPlan } from "../../data/volumes/restore/cluster/cluster_plan.ts";
import { endQuarantine, quarantineCluster } from "../../data/volumes/restore/quarantine.ts";

/** Applies the owner's answer to the restore's question. Safe to repeat. */
export async function applyPracticeChoice(client: Client, plan: ClusterPlan, serverIp: string): Promise<void> {
  if (!plan.isPractice && !plan.replacesOriginal) return;
  const { pauseForPractice, resumeAfterPractice } = await import("../../apps/sources/practice_pause.ts");
  if (plan.isPractice) {
    await quarantineCluster(client, serverIp);
    return pauseForPractice(client);
  }
  // The backup may come from a cluster that was itself restored for practice.
  await resumeAfterPractice(client);
  await endQuarantine(client, "practice");
}
