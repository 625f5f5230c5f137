/** Reads the ConfigMap in which `wherry compose import` records its progress. */
import { z } from "zod";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../../client/rest/object.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { fieldOf } from "../../../lib/record.ts";
import { objectName } from "../../compose/project/names.ts";
import { DeployError } from "../../model/api/context.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";

const ImportRecord = z.object({
  version: z.literal(1),
  phase: z.enum(["copying", "starting", "reverting", "done"]),
  /** The containers in start order, with their state before the import. */
  containers: z.array(
    z.object({
      id: z.string(),
      name: z.string(),
      restart: z.string(),
      isRunning: z.boolean(),
      startedAt: z.string(),
    }),
  ),
  /** The names of the PVCs that the import creates for Compose's named volumes. */
  claims: z.array(z.string()),
  /** The number of volumes to copy, including the anonymous volumes for the images' VOLUME paths. */
  copies: z.number(),
  /** The workloads that must be healthy after the import, because their containers were healthy before it. */
  expected: z.array(z.string()),
});
export type ImportRecord = z.infer<typeof ImportRecord>;

type Project = Pick<DeploymentId, "namespace" | "name">;

export const importRecordName = ({ name }: Project) => `wherry-import-${objectName(name)}`;
export const importRecordPath = (project: Project) =>
  resourcePath(configMapKind, project.namespace, importRecordName(project));

export function parseImportRecord(configMap: AnyObject, project: Project): ImportRecord {
  try {
    return ImportRecord.parse(JSON.parse(String(fieldOf(configMap, "data", "record"))));
  } catch {
    throw new DeployError(
      `the ConfigMap ${importRecordName(project)} in ${project.namespace} is not an import record that this version can read`,
    );
  }
}

/** Throws if an import is in progress, because a service must not start on a partially copied volume. */
export async function throwIfImportInProgress(api: RestClient, project: Project): Promise<void> {
  const configMap = await findObject(api, importRecordPath(project)).catch(ignoreForbiddenOrNotFound);
  const phase = configMap && parseImportRecord(configMap, project).phase;
  if (phase === "copying" || phase === "reverting")
    throw new DeployError(
      `an import of ${project.name} is running or was interrupted, so its volumes may be incomplete. To finish it, run "wherry compose import ${project.name}". To give it up, add --cancel`,
    );
}
