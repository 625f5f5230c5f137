import { hasVersionedData } from "../../../wherry_api/deploy/service_description.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { variablesOf } from "../../model/record/variables.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";

const passwordVariable = /^(POSTGRES|(MARIADB|MYSQL)(_ROOT)?)_PASSWORD$/;

/**
 * Finds a new value for a database's generated password. The images read it only for an empty volume, so the app would
 * be locked out. A password that the files choose is their author's to change, as under Compose.
 */
export function databasePasswordHazards({ bundle, changes, liveOf, manifestsToApply, observed }: Comparison): Hazard[] {
  if (bundle.copyOf === "release") return [];
  return changes.flatMap(({ manifest, before, next }) => {
    const isGenerated = before?.interpolated?.some((name) => name.startsWith("SERVICE_PASSWORD_"));
    if (!isGenerated || !before?.mounts.length || !hasVersionedData(before)) return [];
    const [old, current] = [liveOf(manifest)?.object ?? {}, manifest.object].map((object) =>
      containersOf(object).find(({ name }) => name === next.name),
    );
    if (old === undefined || current === undefined) return [];
    const values = variablesOf(current, next.namespace, [...manifestsToApply, ...observed.objects]);
    const isChanged = [...variablesOf(old, before.namespace, observed.objects)].some(
      ([name, value]) => passwordVariable.test(name) && value && values.get(name) && values.get(name) !== value,
    );
    const message = `${next.name} keeps the password that it was created with, so the app could not log in with the new one`;
    return isChanged ? hazard("blank", [next.name, "password"], message, "Change it in the database first") : [];
  });
}
