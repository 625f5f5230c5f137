/** The paths whose data an owner does not want to be told about. */
import { posix } from "node:path";
import { z } from "zod";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { badRequest, StatusError } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { FilesTarget } from "../../../wherry_api/storage/app_files_api.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { dismissedKey } from "../../model/record/keys.ts";
import { recordPath } from "../../model/record/store.ts";

/** The record must stay far below the size limit of a ConfigMap. */
const maxBytes = 32_000;

/** `record` is the app's ConfigMap. */
export function dismissedPathsOf(record: unknown): string[] {
  try {
    return z.array(z.string()).parse(JSON.parse(String(fieldOf(record, "data", dismissedKey))));
  } catch {
    return [];
  }
}

/** Dismisses the path, or ends that, with the rights of `api`. */
export async function setDismissed(
  api: RestClient,
  { namespace, app }: FilesTarget,
  given: string,
  isDismissed: boolean,
): Promise<void> {
  if (!given.startsWith("/"))
    throw badRequest(`${JSON.stringify(given)} is not an absolute path in the container, such as /app/previews`);
  const wanted = posix.resolve(given);
  const path = recordPath({ type: "compose", name: app, namespace });
  await retryOnConflict(async () => {
    const record = await findObject(api, path);
    if (record === undefined) throw badRequest(`there is no app named ${app}`);
    const before = dismissedPathsOf(record);
    if (!isDismissed && !before.includes(wanted))
      throw badRequest(`${wanted} is not dismissed. The dismissed paths are: ${before.join(", ") || "none"}`);
    const text = JSON.stringify([...before.filter((one) => one !== wanted), ...(isDismissed ? [wanted] : [])]);
    if (text.length > maxBytes) throw badRequest("too many paths are dismissed. Dismiss a directory above them");
    const body = { metadata: { resourceVersion: record.metadata?.resourceVersion }, data: { [dismissedKey]: text } };
    await api.json({ method: "PATCH", path, contentType: "application/merge-patch+json", body });
  });
}

/** Remembers the confirmed questions about data outside volumes. A caller who may not do so is asked again. */
export async function dismissConfirmed(api: RestClient, target: FilesTarget, hazards: readonly Hazard[]) {
  for (const { dismisses } of hazards)
    if (dismisses !== undefined)
      await setDismissed(api, target, dismisses, true).catch((error: unknown) => {
        if (!(error instanceof StatusError)) throw error;
      });
}
