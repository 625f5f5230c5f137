/**
 * Compares a Compose project's Jobs with the saved release, if the live ones are not that release's. A rollback does
 * not restore Jobs, because they would run, and an interrupted deploy leaves its own.
 */
import type { RestClient } from "../../client/rest/api_connection.ts";
import { anyObject } from "../../client/rest/object.ts";
import type { Bundle } from "../model/bundle.ts";
import { fieldChanges } from "../model/objects/field_diff.ts";
import { isKind } from "../model/objects/workloads.ts";
import { ignoreForbiddenOrNotFound } from "../model/record/store.ts";
import { readContent } from "../model/releases/content.ts";
import { readAppliedReleases } from "../model/releases/ledger.ts";
import { savedReleaseOf } from "../model/settings/stored_definition.ts";
import { rerunOf } from "../plan/facts/exited.ts";
import type { ClusterSnapshot } from "../plan/facts/plan.ts";
import type { Change } from "../plan/facts/preview_types.ts";

const isNewJob = ({ object, action }: Change) => object.kind === "Job" && (action === "create" || action === "replace");

/** Changes only how a Job's step is described and judged. The Job runs in any case. */
export async function comparedWithStoredJobs(
  api: RestClient,
  observed: ClusterSnapshot,
  bundle: Bundle | undefined,
  changes: Change[],
): Promise<Change[]> {
  const id = observed.record?.id;
  if (id?.type !== "compose" || bundle === undefined || bundle.copyOf !== undefined || !changes.some(isNewJob))
    return changes;
  const releases = await readAppliedReleases({ api }, id);
  const saved = savedReleaseOf(releases);
  if (saved === undefined || (saved === releases[0] && saved.restores === undefined)) return changes;
  const content = await readContent(api, id, saved.restores ?? saved.number).catch(ignoreForbiddenOrNotFound);
  return changes.map((change) => {
    const { object } = change;
    const stored = content?.objects.find(({ kind, metadata }) => kind === "Job" && metadata.name === object.name);
    const manifest = bundle.manifests.find((one) => isKind(one, "Job") && one.name === object.name);
    if (!isNewJob(change) || stored === undefined || manifest === undefined) return change;
    const fields = fieldChanges(anyObject(stored), manifest.object);
    return fields.length > 0
      ? { object, action: "replace", fields }
      : { object, action: "unchanged", fields, rerun: rerunOf(observed, manifest) };
  });
}
