/** Reads what migration.ts and ../schema/ need from the cluster. */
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
import { describeBreakingChange } from "../schema/look.ts";
import { hasReplacedVersion } from "../schema/replaced.ts";
import { describeMigrationRisk } from "./migration.ts";

type Context = Pick<DeployContext, "api" | "clock">;

export interface SchemaChange {
  /** A clause that names the change. */
  readonly text: string;
  /** False while the old version still runs, so that a rollback would only withdraw the new pods. */
  readonly forbidsRollback: boolean;
}

/** Finds a change of the schema since the trial began, which the fallback cannot bear. */
export async function findSchemaChange(
  context: Context,
  id: DeploymentId,
  trial: Trial,
  releases: readonly Release[],
): Promise<SchemaChange | undefined> {
  const fallback = releases.find(({ number }) => number === trial.fallback);
  if (fallback === undefined) return undefined;
  const services = (await readRecord(context.api, id))?.services ?? [];
  const text = await describeBreakingChange(context, id, fallback.number, services);
  if (text === undefined) return undefined;
  const { objects } = await listWorkloads(context.api, id.namespace);
  return { text, forbidsRollback: hasReplacedVersion(trial, fallback, objects) };
}

/** Describes what forbids an automatic rollback now: a change of the schema, or else a sign of a migration. */
export async function describePossibleMigration(
  context: Context,
  id: DeploymentId,
  trial: Trial,
  releases: readonly Release[],
): Promise<string | undefined> {
  const change = await findSchemaChange(context, id, trial, releases);
  return change?.forbidsRollback ? change.text : describeMigrationSign(context, id, trial, releases);
}

/** Describes an event during the trial that may have migrated data. Returns undefined if there was no such event. */
export async function describeMigrationSign(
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
  const original = releases.find(({ number }) => number === fallback.restores);
  return describeMigrationRisk(trial, fallback, { old, next }, live.objects, original);
}
