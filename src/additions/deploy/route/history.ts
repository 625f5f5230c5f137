/**
 * Records the most recent applies of a deployment, with their logs. The history is stored in the Secret that also holds
 * the deployment's source files.
 */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { DeployEvent } from "../context.ts";
import { formatEventLog } from "../event_log.ts";
import { type PastDeployment, savedFilesLabel, savedFilesSecretName, savedHistoryKey } from "./protocol.ts";
import type { SavedFilesRef } from "./saved_files.ts";

/**
 * The history shares its Secret with the deployment's source files. These limits keep the Secret below its maximum
 * size, even if the files are as large as a deploy request allows.
 */
const [maxEntries, maxLogLength] = [10, 4000];

function parseHistory(stored: unknown): unknown[] {
  try {
    const value: unknown = JSON.parse(Buffer.from(String(stored), "base64").toString());
    return Array.isArray(value) ? value : [];
  } catch {
    return [];
  }
}

/** Prepends an entry to the history. Does nothing if the deployment has no Secret with saved files. */
export async function addToHistory(
  api: RestClient,
  savedFilesRef: SavedFilesRef,
  summary: Omit<PastDeployment, "log">,
  events: readonly DeployEvent[],
): Promise<void> {
  const path = resourcePath(secretKind, savedFilesRef.namespace, savedFilesSecretName(savedFilesRef.name));
  const secret = await findObject(api, path);
  if (secret?.metadata?.labels?.[savedFilesLabel] !== savedFilesRef.name) return;
  const entry: PastDeployment = { ...summary, log: formatEventLog(events, maxLogLength) };
  const history = [entry, ...parseHistory(fieldOf(secret, "data", savedHistoryKey))].slice(0, maxEntries);
  const data = Object.assign({}, secret.data, {
    [savedHistoryKey]: Buffer.from(JSON.stringify(history)).toString("base64"),
  });
  await api.json({ method: "PUT", path, body: { ...secret, data } });
}
