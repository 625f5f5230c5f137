/** Remembers the names of forks that have ended, so that a deploy into one does not become a second production. */
import * as z from "zod/mini";
import type { Client } from "../../../client/client.ts";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import { EndedFork, type Fork } from "../../../wherry_api/storage/fork.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";

const ref = { namespace: "kube-system", name: "wherry-ended-forks" } as const;
const key = "forks.json";
const keepMs = 30 * 86_400_000;
const maxEntries = 500;

function entriesOf(configMap: unknown, nowMs: number): EndedFork[] {
  try {
    const all = z.array(EndedFork).parse(JSON.parse(String(fieldOf(configMap, "data", key))));
    return all.filter(({ at }) => nowMs - Date.parse(at) < keepMs);
  } catch {
    return [];
  }
}

/** Called for each namespace that is being deleted. One that no user made as a fork clears its name. */
export function recordNamespaceEnd(client: Client, name: string, fork: Fork | undefined, nowMs: number): Promise<void> {
  return retryOnConflict(async () => {
    const found = await client
      .get(configMapKind, ref)
      .catch((error: unknown) => (isNotFound(error) ? undefined : Promise.reject(error)));
    const before = entriesOf(found, nowMs);
    const entries = before.filter((one) => one.name !== name);
    if (fork?.purpose === "fork") {
      const hasExpired = fork.isComplete && Date.parse(fork.expiresAt ?? "") <= nowMs;
      entries.push({ name, original: fork.app ?? fork.origin, at: rfc3339(nowMs), hasExpired });
    } else if (entries.length === before.length) return;
    const data = { [key]: JSON.stringify(entries.slice(-maxEntries)) };
    if (found === undefined) await client.create(configMapKind, { metadata: { ...ref }, data });
    else {
      const metadata = { resourceVersion: found.metadata.resourceVersion };
      await client.patch(configMapKind, ref, "application/merge-patch+json", { metadata, data });
    }
  });
}

/** Returns undefined if a namespace has the name again. */
export async function findEndedFork(api: RestClient, name: string, nowMs: number): Promise<EndedFork | undefined> {
  const find = (path: string) => findObject(api, path).catch(ignoreForbiddenOrNotFound);
  const all = entriesOf(await find(resourcePath(configMapKind, ref.namespace, ref.name)), nowMs);
  const ended = all.find((one) => one.name === name);
  if (ended === undefined) return undefined;
  const namespace = await find(resourcePath(namespaceKind, undefined, name));
  return namespace === undefined || namespace.metadata?.deletionTimestamp !== undefined ? ended : undefined;
}
