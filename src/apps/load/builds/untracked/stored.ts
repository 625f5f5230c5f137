/** Stores which untracked paths each of an app's images was built with, and the answers about them. */
import { createHash } from "node:crypto";
import { z } from "zod";
import { type RestClient, resourcePath } from "../../../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../../../client/rest/object.ts";
import { retryOnConflict } from "../../../../client/retry_on_conflict.ts";
import { configMapKind } from "../../../../kinds/core/config_map.ts";
import { tryParseJsonAs } from "../../../../lib/json/try_parse.ts";
import { fieldOf } from "../../../../lib/record.ts";
import { buildTagsPrefix } from "../../../../wherry_api/deploy/built_images.ts";
import { objectName } from "../../../compose/project/names.ts";
import { ignoreForbiddenOrNotFound } from "../../../model/record/store.ts";
import type { ProjectRef } from "../../../model/settings/saved.ts";

const StoredBuild = z.object({
  service: z.string(),
  /** See `imageKey`. */
  image: z.string(),
  isOfColleague: z.boolean(),
  included: z.array(z.object({ path: z.string(), isEnvFile: z.boolean() })),
  /** The paths that the build was told to lack, so that the next one does not repeat the note. */
  leftOut: z.array(z.string()),
});
export type StoredBuild = z.infer<typeof StoredBuild>;

const StoredAnswer = z.object({
  /** Set if the answer holds only for this user's builds as a colleague or through an agent. */
  user: z.string().optional(),
  path: z.string(),
  isIncluded: z.boolean(),
});
export type StoredAnswer = z.infer<typeof StoredAnswer>;

/** All lists have the newest entry first. */
const UntrackedHistory = z.object({
  builds: z.array(StoredBuild),
  answers: z.array(StoredAnswer),
  /** The paths that were used as env files, such as with --env-file, although they have other names. */
  envFiles: z.array(z.string()).default([]),
});
export type UntrackedHistory = z.infer<typeof UntrackedHistory>;

const dataKey = "untracked.json";
const maxBuildsPerService = 12;
const maxPathsPerBuild = 100;
const maxAnswers = 500;

/** An image's own name would keep it from being removed, as any mention in a ConfigMap does. */
export const imageKey = (image: string): string => createHash("sha256").update(image).digest("hex").slice(0, 16);

const nameOf = ({ name }: ProjectRef) => `${buildTagsPrefix}${objectName(name)}`;
const pathOf = (app: ProjectRef) => resourcePath(configMapKind, app.namespace, nameOf(app));

/** A damaged history counts as none, so the image is examined and the questions are asked again. */
const historyIn = (configMap: AnyObject | undefined): UntrackedHistory =>
  tryParseJsonAs(UntrackedHistory, String(fieldOf(configMap, "data", dataKey))) ?? {
    builds: [],
    answers: [],
    envFiles: [],
  };

export const readHistory = async (api: RestClient, app: ProjectRef): Promise<UntrackedHistory> =>
  historyIn(await findObject(api, pathOf(app)).catch(ignoreForbiddenOrNotFound));

/** The entries of `added` replace those for the same image, or for the same path and user. */
export function addToHistory(api: RestClient, app: ProjectRef, added: UntrackedHistory): Promise<void> {
  return retryOnConflict(async () => {
    const configMap = await findObject(api, pathOf(app));
    const json = JSON.stringify(merged(added, historyIn(configMap)));
    if (json === fieldOf(configMap, "data", dataKey)) return;
    const metadata = configMap?.metadata ?? { name: nameOf(app) };
    const data = Object.assign({}, configMap?.data, { [dataKey]: json });
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata, data };
    const path = configMap ? pathOf(app) : resourcePath(configMapKind, app.namespace);
    await api.json({ method: configMap ? "PUT" : "POST", path, body });
  });
}

/** Does nothing for an app that has never been built. */
export async function addEnvFiles(api: RestClient, app: ProjectRef, envFiles: string[]): Promise<void> {
  if (envFiles.length > 0 && (await findObject(api, pathOf(app))) !== undefined)
    await addToHistory(api, app, { builds: [], answers: [], envFiles });
}

const firstOfEach = <T>(items: readonly T[], keyOf: (item: T) => string, count = 1): T[] =>
  [...Map.groupBy(items, keyOf).values()].flatMap((group) => group.slice(0, count));

function merged(added: UntrackedHistory, earlier: UntrackedHistory): UntrackedHistory {
  const builds = firstOfEach([...added.builds.map(withinLimit), ...earlier.builds], (one) => one.service + one.image);
  const answers = firstOfEach([...added.answers, ...earlier.answers], (one) => JSON.stringify([one.user, one.path]));
  return {
    builds: firstOfEach(builds, ({ service }) => service, maxBuildsPerService),
    answers: answers.slice(0, maxAnswers),
    envFiles: [...new Set([...added.envFiles, ...earlier.envFiles])].slice(0, maxPathsPerBuild),
  };
}

/** Keeps env files first, and then the paths nearest to the top. */
function withinLimit({ included, leftOut, ...build }: StoredBuild): StoredBuild {
  const rank = ({ path, isEnvFile }: StoredBuild["included"][number]) => (isEnvFile ? 0 : path.split("/").length);
  return {
    ...build,
    included: included.toSorted((a, b) => rank(a) - rank(b)).slice(0, maxPathsPerBuild),
    leftOut: leftOut.slice(0, maxPathsPerBuild),
  };
}
