import { equalJson } from "../../lib/json/fields.ts";
import { DeployError } from "../deploy/context.ts";
import { ignoreForbiddenOrNotFound } from "../deploy/record/store.ts";
import type { FindOwningSource } from "../deploy/releases/manual_rollback.ts";
import { toRecordedObjects } from "./inventory.ts";
import { Source, sourcesPath } from "./source.ts";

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
