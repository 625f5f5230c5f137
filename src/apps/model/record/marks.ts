/** What is stored beside an app's record, because neither a deploy nor a rollback may replace it. */

import * as z from "zod/mini";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { appCommand } from "../../../health/diagnosis/command_text.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type DeployContext, HazardError } from "../api/context.ts";
import { hazardText } from "../objects/hazard.ts";
import { marksKey } from "./keys.ts";
import type { DeploymentId } from "./record.ts";
import { ignoreForbiddenOrNotFound, recordPath } from "./store.ts";

const Marks = z.object({
  /** Whether every deploy of the app is rehearsed. */
  rehearses: z.optional(z.boolean()),
  /** Set from the moment when a rollback with data stops the app, until the chosen release is applied. */
  dataRollback: z.optional(z.object({ release: z.int(), backup: z.optional(z.string()), hasData: z.boolean() })),
  /** Set while a database's password is pending, because viewers cannot read that in the history's Secret. */
  passwordChange: z.optional(z.object({ app: z.string(), service: z.string() })),
});
export type Marks = z.infer<typeof Marks>;

export async function readMarks(api: RestClient, id: DeploymentId): Promise<Marks> {
  return parseMarks(await findObject(api, recordPath(id)).catch(ignoreForbiddenOrNotFound), id);
}

/** `record` is the ConfigMap. A copy of the namespace has no marks, because they name the original. */
export function parseMarks(record: unknown, id: DeploymentId): Marks {
  try {
    const stored: unknown = JSON.parse(String(fieldOf(record, "data", marksKey)));
    return fieldOf(stored, "namespace") === id.namespace ? Marks.parse(stored) : {};
  } catch {
    return {};
  }
}

/** Throws if the app has no record. */
export async function updateMarks(api: RestClient, id: DeploymentId, change: Marks): Promise<void> {
  const text = JSON.stringify({ ...(await readMarks(api, id)), ...change, namespace: id.namespace });
  const body = { data: { [marksKey]: text } };
  await api.json({ method: "PATCH", path: recordPath(id), contentType: "application/merge-patch+json", body });
}

/** Keeps an app stopped while its code and data may not match, unless the caller gives the rollback up. */
export async function requireNoDataRollback(
  { api, confirm }: Pick<DeployContext, "api" | "confirm">,
  id: DeploymentId,
  allow: readonly string[] = [],
): Promise<void> {
  const { dataRollback } = await readMarks(api, id);
  if (dataRollback === undefined) return;
  const hazard = {
    id: "data:unfinished-rollback",
    kind: "data",
    message: `a rollback of ${id.name} with its data has not finished, so its code and its data may not match`,
    remedy: `To finish it, run: ${appCommand("rollback", id, dataRollback.release, "--with-data")}`,
  } as const;
  if (!allow.includes(hazard.id) && !(await confirm?.([hazard])))
    throw new HazardError({ because: hazardText(hazard) }, [hazard]);
  await updateMarks(api, id, { dataRollback: undefined });
}
