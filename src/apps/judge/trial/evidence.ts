/** Reads what migration.ts needs from the cluster. */
import { anyObject } from "../../../client/rest/object.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../../model/record/store.ts";
import { readContent } from "../../model/releases/content.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { listWorkloads } from "../../model/releases/pods.ts";
import type { Release } from "../../model/releases/release.ts";
import { describeMigrationRisk } from "./migration.ts";

/** Describes an event during the trial that may have migrated data. Returns undefined if there was no such event. */
export async function describePossibleMigration(
  context: Pick<DeployContext, "api">,
  id: DeploymentId,
  trial: Trial,
  releases: readonly Release[],
) {
  const fallback = releases.find(({ number }) => number === trial.fallback);
  if (trial.migration !== undefined || fallback === undefined) return trial.migration;
  const live = await listWorkloads(context.api, id.namespace);
  await live.list([persistentVolumeClaimKind, configMapKind].map((kind) => ({ kind, namespace: id.namespace })));
  const unreadableListing = live.unreadable.find(({ kind }) => ["Pod", "PersistentVolumeClaim"].includes(kind.kind));
  if (unreadableListing !== undefined)
    return `the deploying user may not list ${unreadableListing.kind.plural} to rule out a migration`;
  // A rollback leaves the withdrawn release's steps in place, so only the original shows what ran with its version.
  const contentOf = (number: number) => readContent(context.api, id, number).catch(ignoreForbiddenOrNotFound);
  const content = (await contentOf(fallback.restores ?? fallback.number)) ?? (await contentOf(fallback.number));
  const old = { objects: content?.objects.map(anyObject) ?? [], services: content?.services ?? [] };
  const next = (await readRecord(context.api, id).catch(ignoreForbiddenOrNotFound))?.services ?? [];
  return describeMigrationRisk(trial, fallback, { old, next }, live.objects);
}
