import { equalJson } from "../../lib/json/fields.ts";
import type { FindOwningSource } from "../judge/rollback/manual_rollback.ts";
import { DeployError } from "../model/api/context.ts";
import { ignoreForbiddenOrNotFound } from "../model/record/store.ts";
import { toRecordedObjects } from "./definition/inventory.ts";
import { Source, sourcesPath } from "./definition/source.ts";

/**
 * Returns the Git source that deploys the app, if any. The app's stored record names the source in `owner`, but any
 * editor of the namespace can change that record. This function therefore also checks that the source's status names
 * this app.
 */
export const findOwningSource: FindOwningSource = async (api, { id, owner }) => {
  if (owner.type !== "source") return undefined;
  const name = owner.name.replace(/[^a-z0-9-]/g, "?");
  const path = `${sourcesPath}/${name}`;
  const isValidName = /^[a-z0-9][a-z0-9-]*$/.test(name);
  const response = isValidName ? await api.json({ method: "GET", path }).catch(ignoreForbiddenOrNotFound) : undefined;
  if (response === undefined)
    throw new DeployError(
      `nothing was changed, because the Git source ${name} deploys this app and must be paused first. That needs the rights to get and patch sources in the namespace ${id.namespace}`,
    );
  const { status, pausedBy } = Source.parse(response);
  if (!equalJson(status.deployment, id))
    throw new DeployError(
      `nothing was changed, because the app's record names the source ${name}, which deploys another app`,
    );
  return {
    name,
    objects: toRecordedObjects(status.objects, []),
    pause: async () => {
      if (pausedBy === undefined) await api.json({ method: "POST", path: `${path}/pause` });
    },
  };
};
