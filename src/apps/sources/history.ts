/** Derives a source's `status.history`, which clients read, from its app's releases. */
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { releasesKey } from "../model/record/keys.ts";
import { recordName } from "../model/record/store.ts";
import { appliedReleases, parseReleases, type Release } from "../model/releases/release.ts";
import type { SourceContext } from "./definition/context.ts";
import type { SourceStatus } from "./definition/source.ts";
import type { StoredSource } from "./definition/stored_source.ts";

const historyLength = 10;

/** Lists the applied commits, newest first. Entries that versions before 0.3.0 stored follow the releases. */
export function historyOf(name: string, { applied, history = [] }: SourceStatus, releases: readonly Release[]) {
  const entries = appliedReleases(releases).flatMap(({ source, commit, restores, outcome, failure, at, number }) => {
    if (source !== name || commit === undefined || restores !== undefined) return [];
    if (outcome === "unfinished" && failure === undefined && applied?.commit.id !== commit.id) return [];
    // A release does not store the time of its commit.
    const time = applied?.commit.id === commit.id ? applied.commit.time : at;
    return { commit: { ...commit, time }, at, isOk: outcome === "deployed", release: number };
  });
  const oldest = entries.at(-1)?.at;
  const all = [...entries, ...history.filter(({ at, release }) => oldest === undefined || (!release && at < oldest))];
  // A commit that changes nothing has no release.
  const isUnlisted = applied !== undefined && !all.some(({ commit }) => commit.id === applied.commit.id);
  const newest = isUnlisted ? [{ commit: applied.commit, at: applied.at, isOk: applied.error === undefined }] : [];
  return [...newest, ...all].slice(0, historyLength);
}

export async function withHistory({ client }: SourceContext, source: StoredSource): Promise<StoredSource> {
  const { name, status } = source;
  const id = status.deployment;
  if (id === undefined) return source;
  const record = await client
    .get(configMapKind, { namespace: id.namespace, name: recordName(id) })
    .catch((error: unknown) => (isNotFound(error) ? undefined : Promise.reject(error)));
  return {
    ...source,
    status: { ...status, history: historyOf(name, status, parseReleases(record?.data?.[releasesKey])) },
  };
}
