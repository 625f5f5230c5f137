/** Finds what would keep every automatic update of an app from happening. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type AnyObject, readList } from "../../../client/rest/object.ts";
import { isNestedIn } from "../../../cluster/inventory/host_path_items.ts";
import { takeInventory } from "../../../cluster/inventory/inventory.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { Bundle } from "../../model/bundle.ts";
import { templateOf } from "../../model/objects/fields.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { findFork } from "../../model/record/find_fork.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { readRecord } from "../../model/record/store.ts";
import { writablePathsOf } from "../../plan/facts/app_data.ts";
import { hasBackupDestination } from "../rehearsal/requirements.ts";
import { noUndoHazardId } from "../rehearsal/undo.ts";
import { followersIn } from "./followed_images.ts";

export interface UpdatedApp extends Pick<Bundle, "services" | "builtTags"> {
  /** Empty if they are not known. */
  readonly objects: readonly AnyObject[];
  readonly allowsNoUndo: boolean;
}

/** Returns a clause that follows "because", with the next step. Needs an administrator's rights. */
export async function whyNeverUpdated(api: RestClient, id: DeploymentId, app: UpdatedApp): Promise<string | undefined> {
  if (id.type !== "compose") return `--auto-update needs a Compose file or a Dockerfile, and ${id.name} has manifests`;
  if (await findFork(api, id.namespace)) return `${id.namespace} is a fork, whose updates cannot be rehearsed`;
  const workloads = app.objects.filter((object) => containersOf(object).length > 0);
  const followers = workloads.filter((object) => followersIn(object, app.builtTags).length > 0);
  if (workloads.length > 0 && followers.length === 0)
    return `--auto-update follows the tags of pulled images, and each image of ${id.name} is built, is named by its digest, or has pull_policy: never. Name a tag, or leave --auto-update out. To build with newer base images, run: wherry deploy --pull`;
  const mounts = [...app.services, ...((await readRecord(api, id))?.services ?? [])].flatMap((one) => one.mounts);
  const hasData =
    writablePathsOf(mounts).length > 0 || mounts.some(({ backing }) => ["claim", "imageVolume"].includes(backing.type));
  if (hasData && !(await hasBackupDestination(api)))
    return `automatic updates are rehearsed on a backup of the data of ${id.name}, and the cluster has no backup destination. Set one with: wherry backup schedule @daily --to DIRECTORY`;
  const unsaved = hasData && !app.allowsNoUndo ? await findUnsavedData(api, id, workloads, followers) : [];
  if (unsaved.length === 0) return undefined;
  return `automatic updates of ${id.name} would be skipped: backups leave out the ${unsaved.join(" and the ")}, so a newer image cannot be tried on that data, or be undone with it. Back it up, mount it read-only, or accept that for every update by adding --allow ${noUndoHazardId}`;
}

/** Predicts what `untriedVolumes` finds in a rehearsal: data that a service with a followed tag writes. */
async function findUnsavedData(
  api: RestClient,
  { namespace }: DeploymentId,
  workloads: readonly AnyObject[],
  followers: readonly AnyObject[],
) {
  const pods = workloads.map((object) => {
    const template = templateOf(object) ?? fieldOf(object, "spec", "jobTemplate", "spec", "template");
    const metadata = Object.assign({ name: object.metadata?.name, namespace }, fieldOf(template, "metadata"));
    // Safe cast: the inventory reads only what a template has too.
    return { kind: "Pod", metadata, spec: fieldOf(template, "spec"), status: {} } as unknown as Observed<Pod>;
  });
  const writers = followers.map((one) => pods[workloads.indexOf(one)]);
  const claims = await readList(api, persistentVolumeClaimKind, namespace);
  const items = takeInventory({ pods, claims, volumes: await readList(api, persistentVolumeKind, undefined) });
  return items
    .filter(({ coverage }) => coverage.action === "excluded" || coverage.action === "unsupported")
    .filter((item) => item.workloads.some(({ pod }) => writers.includes(pod)))
    .filter((item) => !items.some((outer) => isNestedIn(item, outer)))
    .map(({ title }) => title);
}
