import type { RestClient } from "../../client/rest/api_connection.ts";
import { databasesOf, passwordVariables } from "../compose/source_code/databases.ts";
import { keyVariables, mayBeProvided } from "../compose/source_code/frameworks.ts";
import { isRuntimeVariable } from "../compose/source_code/runtime_limits.ts";
import type { Bundle } from "../model/bundle.ts";
import { readRecord } from "../model/record/store.ts";

/**
 * Marks the variables that a Dockerfile app had, and that its settings now lack, as having no value (`false`). The plan
 * then has a `blank` hazard. The names come from the record, because a Dockerfile does not declare its variables.
 */
export async function withDroppedVariables(
  api: RestClient,
  bundle: Bundle,
  isRemoved: (variable: string) => boolean,
): Promise<Bundle> {
  const id = { type: "compose", name: bundle.project ?? "", namespace: bundle.namespace } as const;
  const deployed = (await readRecord(api, id))?.services ?? [];
  // Adding or removing a database is a change of its own.
  const names = [...bundle.declared, ...deployed.flatMap(({ name, isRemoved }) => (isRemoved ? [] : name))];
  const databases = databasesOf(Object.fromEntries(names.map((name) => [name, ""])));
  const ofDatabases = [...passwordVariables, ...keyVariables, ...databases.map(([, { urlVariable }]) => urlVariable)];
  const services = bundle.services.map((service) => {
    const { interpolated = [], variables = [], description } = deployed.find(({ name }) => name === service.name) ?? {};
    const hadFramework = description?.recipe === "php" || description?.recipe === "java";
    // If the app had a Compose file, that may have set variables of web itself.
    const isOfWherry = (name: string) =>
      name === "PORT" || (hadFramework && mayBeProvided(name)) || (description?.recipe && isRuntimeVariable(name));
    const literal = service.name === "web" ? variables.filter((name) => !isOfWherry(name)) : [];
    const had = [...interpolated, ...literal].filter((name) => !ofDatabases.includes(name) && !isRemoved(name));
    return { ...service, variables: { ...Object.fromEntries(had.map((name) => [name, false])), ...service.variables } };
  });
  return { ...bundle, services };
}
