/** A deploy reads the saved variables before its build, so it must not undo a `wherry env` that ran meanwhile. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import type { Bundle } from "../bundle.ts";
import { DeployError } from "../context.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import { parseSettingsSecret, settingsAmong, settingsPath } from "./saved.ts";

/** Notes the saved variables. The result throws if the bundle would return one that has changed since to that value. */
export async function watchVariables(api: RestClient, bundle: Bundle): Promise<() => Promise<void>> {
  if (bundle.projectName === undefined) return () => Promise.resolve();
  const project = { name: bundle.projectName, namespace: bundle.namespace };
  const objects = bundle.manifests.map(({ object }) => object);
  const planned = settingsAmong(objects, project)?.variables;
  const read = async () =>
    parseSettingsSecret(await findObject(api, settingsPath(project)).catch(ignoreForbiddenOrNotFound))?.variables;
  const before = planned && (await read());
  return async () => {
    const now = before && (await read());
    if (planned === undefined || before === undefined || now === undefined) return;
    const undone = Object.keys({ ...before, ...now }).filter(
      (name) => now[name] !== before[name] && planned[name] === before[name],
    );
    if (undone.length === 0) return;
    throw new DeployError(
      `another command has changed ${undone.join(", ")} since this deploy began, and the deploy would undo that. Nothing was changed. Run it again`,
      "Conflict",
    );
  };
}
