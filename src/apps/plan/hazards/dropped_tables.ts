import { droppingVariables } from "../../compose/source_code/java_tables.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { variablesOf } from "../../model/record/variables.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";

/** The address of an SQL database that outlives the app's container. */
const databaseUrl = /^((jdbc|r2dbc):(?!\w+:mem)|(postgres(ql)?|mysql|mariadb):\/\/)/;

/**
 * Finds the variables that would make a Java app empty the database that it already has. An unchanged value counts too,
 * because the next start is what deletes the data.
 */
export function droppedTableHazards({ bundle, changes, liveOf, manifestsToApply, observed }: Comparison): Hazard[] {
  const { manifest, before, next } = changes.find((change) => change.next.name === "web") ?? {};
  if (!manifest || !before || !next) return [];
  const webOf = (object = {}) => containersOf(object).find(({ name }) => name === next.name) ?? { name: next.name };
  const oldValues = variablesOf(webOf(liveOf(manifest)?.object), before.namespace, observed.objects);
  if (![...oldValues.values()].some((value = "") => databaseUrl.test(value))) return [];
  const newValues = variablesOf(webOf(manifest.object), next.namespace, [...manifestsToApply, ...observed.objects]);
  const { javaDockerfile, files = [] } = bundle.definition ?? {};
  return (javaDockerfile ? [javaDockerfile] : files.map(({ text = "" }) => text))
    .flatMap((text) => droppingVariables(text, (name) => newValues.get(name)))
    .map(({ name, safeValue }) =>
      hazard(
        "tables",
        [next.name, name],
        `web would run with a value of ${name} that deletes the data in its database at each start`,
        `To keep the data, ${bundle.copyOf === "release" ? "choose another release, or deploy that code with" : "set"} ${name}=${safeValue}`,
      ),
    );
}
