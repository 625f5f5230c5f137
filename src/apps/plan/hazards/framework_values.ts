import { either, worded } from "../../../wherry_api/deploy/wording.ts";
import { databasesOf } from "../../compose/source_code/databases.ts";
import { djangoKey, frameworkKeys, keyVariables, mayBeProvided } from "../../compose/source_code/frameworks.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { variablesOf } from "../../model/record/variables.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";

/**
 * Finds any change to a PHP app's key, and the loss of a database connection that Wherry gave to a PHP or Java app.
 * The usual causes are a developer's .env, and a saved Dockerfile without its comments.
 */
export function frameworkValueHazards({ bundle, changes, liveOf, manifestsToApply, observed }: Comparison): Hazard[] {
  const { manifest, before, next } = changes.find((change) => change.next.name === "web") ?? {};
  if (bundle.copyOf === "release" || !manifest || !before?.interpolated || !next) return [];
  const { interpolated, description } = before;
  const hasGeneratedKey = bundle.isDockerfileApp && keyVariables.some((name) => interpolated.includes(name));
  const isDjango = interpolated.includes(djangoKey.generated);
  const possibleKeys = isDjango ? [djangoKey] : frameworkKeys;
  const keys = description.recipe === "php" || hasGeneratedKey ? possibleKeys.map(({ name }) => name) : [];
  if (keys.length === 0 && description.recipe !== "java") return [];

  const webOf = (object = {}) => containersOf(object).find(({ name }) => name === next.name) ?? { name: next.name };
  const oldValues = variablesOf(webOf(liveOf(manifest)?.object), before.namespace, observed.objects);
  const newValues = variablesOf(webOf(manifest.object), next.namespace, [...manifestsToApply, ...observed.objects]);
  const isOwners = (name: string) => next.interpolated?.includes(name) === true && next.variables.includes(name);
  const lost = before.variables.filter(
    (name) =>
      !interpolated.includes(name) &&
      (isOwners(name) ? newValues.get(name) !== oldValues.get(name) : !next.variables.includes(name)),
  );
  const hazardOf = (subject: string, names: readonly string[], effect: string) => {
    const flags = names.filter(isOwners).map((name) => `-e ${name}-`);
    const remedy =
      flags.length > 0
        ? worded`To keep what it has, leave out your own values${either(`, as with ${flags.join(" ")}`, " under Variables")}`
        : 'To keep what it has, keep the first line and the line "# Framework" of the generated Dockerfile, or set those variables yourself';
    const message = `web would lose the ${names.join(", ")} that Wherry gave it, so ${effect}`;
    return names.length === 0 ? [] : [hazard("blank", [next.name, subject], message, remedy)];
  };
  // Removing a database is a change of its own.
  const databases = databasesOf(Object.fromEntries(bundle.declared.map((name) => [name, ""])));
  const connections = lost.filter((name) => !keys.includes(name) && (name === "DATABASE_URL" || mayBeProvided(name)));
  const keyHazards = (name: string) => {
    const effect = "its sessions, and what it has encrypted or signed, would become unreadable";
    if (lost.includes(name)) return hazardOf(name, [name], effect);
    const remedy = `To keep it, set ${name} to its current value, which wherry env ${bundle.projectName ?? bundle.project} --values shows`;
    return hazard("blank", [next.name, name], `web would lose the ${name} that it has now, so ${effect}`, remedy);
  };
  return [
    ...keys.filter((name) => oldValues.get(name) && oldValues.get(name) !== newValues.get(name)).flatMap(keyHazards),
    ...(isDjango ? [] : databases).flatMap(([service]) => {
      const names = connections.filter((name) => name.includes("REDIS") === (service === "redis"));
      return hazardOf(service, names, `it may no longer use its data in ${service}`);
    }),
  ];
}
