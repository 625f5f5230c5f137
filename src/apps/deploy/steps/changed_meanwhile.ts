/** A deploy reads the saved settings before its build, so it must not undo a command that changed one meanwhile. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { DeployError } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { parseSettingsSecret, settingsAmong, settingsPath } from "../../model/settings/saved.ts";
import { isMap, type SavedSettings, settingNames } from "../../model/settings/schema.ts";
import { settingTable } from "../../model/settings/table.ts";

/** Notes the saved settings. The result throws if the bundle would return one that has changed since to that value. */
export async function watchSettings(api: RestClient, bundle: Bundle): Promise<() => Promise<void>> {
  if (bundle.projectName === undefined) return () => Promise.resolve();
  const project = { name: bundle.projectName, namespace: bundle.namespace };
  const objects = bundle.manifests.map(({ object }) => object);
  const planned = settingsAmong(objects, project);
  const read = async () =>
    parseSettingsSecret(await findObject(api, settingsPath(project)).catch(ignoreForbiddenOrNotFound));
  const before = planned && (await read());
  return async () => {
    const now = before && (await read());
    const undone = planned && before && now ? undoneSettings(before, now, planned) : [];
    if (undone.length === 0) return;
    throw new DeployError(
      `another command has changed ${undone.join(", ")} since this deploy began, and the deploy would undo that. Nothing was changed. Run it again`,
      "Conflict",
    );
  };
}

/** Returns the names of variables, and the flags of other settings. */
function undoneSettings(...versions: readonly [before: SavedSettings, now: SavedSettings, planned: SavedSettings]) {
  const entriesOf = (value: unknown) => (isMap(value) ? value : { "": JSON.stringify(value) });
  const names = settingNames.flatMap((name) => {
    const [before = {}, now = {}, planned = {}] = versions.map((settings) => entriesOf(settings[name]));
    return Object.keys({ ...before, ...now })
      .filter((key) => now[key] !== before[key] && planned[key] === before[key])
      .map((key) => (name === "variables" ? key : settingTable[name].flag));
  });
  return [...new Set(names)];
}
