/** Names the settings that a deploy would have changed if its build had succeeded. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { allowListPart, passwordPart } from "../../model/releases/change_summary.ts";
import type { AppDefinition } from "../../model/settings/definition.ts";
import { inForceOf, readRunningDefinition } from "../../model/settings/in_force.ts";

const maxParts = 20;
const partNames = {
  passwords: passwordPart,
  allowFrom: allowListPart,
  domains: "domains",
  redirects: "domains",
  startCommand: "the start command",
  releaseCommand: "the release command",
} as const;

export async function readUnbuiltChanges(
  api: RestClient,
  id: DeploymentId,
  next: AppDefinition | undefined,
): Promise<string[] | undefined> {
  const running = next && (await readRunningDefinition(api, id));
  if (next === undefined || running === undefined) return undefined;
  const { settings, undeployedVariables } = inForceOf(running.definition, {
    ...next.environment,
    ...next.settings.variables,
  });
  const before = new Map(Object.entries(settings));
  const after = new Map(Object.entries(next.settings));
  const changed = Object.entries(partNames).flatMap(([key, part]) =>
    equalJson(before.get(key), after.get(key)) ? [] : part,
  );
  return [...new Set([...changed, ...undeployedVariables])].slice(0, maxParts).map((part) => part.slice(0, 300));
}
