/** Finds the changes to the services that a Dockerfile app adds: its databases, its release command and its workers. */

import { lookUpImage } from "../../../wherry_api/deploy/database_table.ts";
import { releaseService } from "../../compose/dockerfile_app.ts";
import { templateFileOf } from "../../compose/project/header.ts";
import { objectName } from "../../compose/project/names.ts";
import {
  databaseArgumentOf,
  databaseNames,
  databasesOf,
  isAddedDatabase,
  seriesOf,
} from "../../compose/source_code/databases.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { findByKindAndName } from "../../model/objects/workloads.ts";
import type { RecordedService } from "../../model/record/record.ts";
import { savedSettingsSecretName } from "../../model/record/secret_names.ts";
import { parseSettingsSecret } from "../../model/settings/saved.ts";
import { type Comparison, hazard, isDeclaredInComposeFiles } from "../facts/comparison.ts";

const isDatabase = ({ name, interpolated }: RecordedService) => isAddedDatabase(name, interpolated);

const droppedServices = ({ observed, bundle }: Comparison): RecordedService[] =>
  (bundle.isDockerfileApp ? (observed.record?.services ?? []) : []).filter(
    ({ name, isRemoved }) => !isRemoved && !isDeclaredInComposeFiles(bundle, name),
  );

/** Returns the workloads whose setting or Procfile line is gone. They are deleted without a request to prune. */
export function droppedWorkloads(comparison: Comparison): LiveObject[] {
  const { objects } = comparison.observed;
  return droppedServices(comparison).flatMap((service) => {
    const settingsName = savedSettingsSecretName(objectName(comparison.bundle.project ?? ""));
    // The services of an earlier Compose file are ordinary orphans.
    const settings = parseSettingsSecret(findByKindAndName(objects, "Secret", service.namespace, settingsName)?.object);
    const isAdded = isDatabase(service) || settings?.isDockerfileApp;
    const kind = service.name === releaseService ? "Job" : isAdded ? "Deployment" : "";
    return findByKindAndName(objects, kind, service.namespace, service.workload) ?? [];
  });
}

/** Whether the hazard is about a database of `--with`. Unlike other data hazards, it does not depend on a build. */
export const isAddedDatabaseHazard = ({ id }: Hazard): boolean =>
  databaseNames.some((name) =>
    ["", ":version", ":collation", ":extension", ":as-is"].some((end) => id === `data:${name}${end}`),
  );

export function addedDatabaseHazards(comparison: Comparison): Hazard[] {
  const hasData = (service: RecordedService) => isDatabase(service) && service.mounts.length > 0;
  const removals = droppedServices(comparison)
    .filter(hasData)
    .map(({ name, image }) => ({ name, flag: `--with ${databaseArgumentOf(image).replace(/:.*/, "")}` }))
    .map(({ name, flag }) => ({
      ...hazard(
        "data",
        [name],
        `${name} would be removed, so the app would no longer have its data. The volume stays, and ${flag} brings it back`,
        `To keep it, deploy with ${flag}`,
      ),
      dropped: { service: name },
    }));
  return [...removals, ...versionHazards(comparison)];
}

/** For the databases whose image the owner has not written into a file: those of `--with`, and of a template. */
function versionHazards({ bundle, options, changes }: Comparison): Hazard[] {
  if (options.isAutomaticRollback) return [];
  const restored = databasesOf(bundle.copyOf === "release" ? bundle.definition?.settings.databases : {});
  const isTemplate = templateFileOf(bundle.definition?.files) !== undefined;
  return changes.flatMap(({ before, next }) => {
    if (!before?.mounts.length) return [];
    const from = lookUpImage(before.image);
    const to = lookUpImage(next.image);
    // ../databases/versions.ts knows the version behind a tag such as "latest" only once it is resolved.
    const isCompared = [before, next].every((one) => one.description.engine === "postgres");
    if (isCompared && from.series !== "latest" && to.series !== "latest") return [];
    const isAdded = isDatabase(before) && before.name === next.name;
    const isFlag = isAdded && bundle.isDockerfileApp;
    const differs =
      isFlag || (isAdded && restored.some(([service]) => service === next.name))
        ? seriesOf(before.image) !== seriesOf(next.image)
        : isTemplate && from.series && (from.name !== to.name || from.series !== to.series);
    const message = `the data of ${next.name} was written by ${before.image}, and ${next.image} may refuse it or convert it permanently`;
    const remedy = isFlag
      ? `To keep the version, deploy with --with ${next.name}. Otherwise take a backup first`
      : "Keep that version, or take a backup first";
    return differs ? hazard("data", [next.name, "version"], message, remedy) : [];
  });
}
