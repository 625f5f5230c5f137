/**
 * Records which image was built for each service. Images built in the cluster get a new, immutable name for each build,
 * so `up` needs this history to find a service's latest image. Docker Compose needs no history, because every build
 * reuses the service's tag.
 */
import { z } from "zod";
import { builtImagePrefix } from "../../../apps/builds/image_name.ts";
import { BuiltImage } from "../../../apps/builds/protocol.ts";
import type { ServiceBuild } from "../../../apps/compose/pods/service_builds.ts";
import { objectName } from "../../../apps/compose/project/names.ts";
import type { BuiltImages } from "../../../apps/compose/service/context.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../../../apps/model/record/store.ts";
import type { ProjectRef } from "../../../apps/model/settings/saved.ts";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { fieldOf } from "../../../lib/record.ts";
import { buildTagsKey, buildTagsPrefix } from "../../../wherry_api/deploy/built_images.ts";

const Entry = z.object({
  service: z.string(),
  /** The tag that Docker Compose would give the service's image. */
  tag: z.string(),
  /** The image that the cluster built. Undefined if Docker built or pulled the image under `tag` instead. */
  built: BuiltImage.optional(),
  /**
   * The image that was deployed when this build ran, or "" if there was none. The field is removed once this build is
   * deployed.
   */
  replaces: z.string().optional(),
});
type Entry = z.infer<typeof Entry>;
type TaggedService = Pick<ServiceBuild, "service" | "image">;

export interface BuildHistory {
  /** Newest first. */
  readonly entries: readonly Entry[];
  /** Returns the service's image in the last deploy or rollback, whether that came from the CLI, the console or Git. */
  deployedImage(service: string): string | undefined;
}

const maxEntriesPerService = 6;

/**
 * The name of the ConfigMap that stores the history. The ConfigMap has no project label, so `compose down` does not
 * delete it. The newest image of each tag is not garbage-collected.
 */
const configMapName = ({ name }: ProjectRef) => `${buildTagsPrefix}${objectName(name)}`;
const pathOf = (project: ProjectRef) => resourcePath(configMapKind, project.namespace, configMapName(project));

async function read(api: RestClient, project: ProjectRef) {
  const [configMap, record] = await Promise.all([
    findObject(api, pathOf(project)).catch(ignoreForbiddenOrNotFound),
    readRecord(api, { type: "compose", name: project.name, namespace: project.namespace }),
  ]);
  const deployedImage = (service: string) => record?.services.find(({ name }) => name === objectName(service))?.image;
  return { configMap, entries: parseEntries(fieldOf(configMap, "data", buildTagsKey)), deployedImage };
}

export const readBuildHistory: (api: RestClient, project: ProjectRef) => Promise<BuildHistory> = read;

/** A damaged list counts as empty, which at worst causes another build. */
function parseEntries(json: unknown): Entry[] {
  return tryParseJsonAs(z.array(Entry), String(json)) ?? [];
}

/**
 * Returns the cluster-built image that the service should run, or undefined if it should run its Docker tag. The newest
 * build for the tag is used, unless the deployed image has changed since that build. After such a change, the service
 * keeps the deployed image, provided that the image does not belong to a different tag.
 */
function currentImage(history: BuildHistory, { service, image: tag }: TaggedService) {
  const entries = history.entries.filter((entry) => entry.service === service);
  const newest = entries.find((entry) => entry.tag === tag);
  const deployed = history.deployedImage(service);
  if (deployed === undefined || deployed === newest?.replaces) return newest?.built;
  if (deployed === tag) return undefined;
  const deployedBuild = entries.find(({ built }) => built?.image === deployed);
  const hasTagChanged = !deployed.startsWith(builtImagePrefix) || (deployedBuild?.tag ?? tag) !== tag;
  return hasTagChanged ? newest?.built : (deployedBuild?.built ?? { image: deployed });
}

export function currentImages(history: BuildHistory, services: readonly TaggedService[]): BuiltImages {
  const pairs = services.map((one) => [one.service, currentImage(history, one)] as const);
  return Object.fromEntries(pairs.flatMap(([service, image]) => (image === undefined ? [] : [[service, image]])));
}

/** Makes the next `up` use the new images. A service without an entry in `images` uses its Docker tag again. */
export function recordBuilds(
  api: RestClient,
  project: ProjectRef,
  services: readonly TaggedService[],
  images: Readonly<Record<string, BuiltImage>>,
): Promise<void> {
  return update(api, project, (history) => {
    const added = services
      .filter((one) => (images[one.service] ?? currentImage(history, one)) !== undefined)
      .map(({ service, image: tag }) => ({
        service,
        tag,
        built: images[service],
        replaces: history.deployedImage(service) ?? "",
      }));
    const keyOf = ({ service, tag, built }: Entry) => `${service} ${tag} ${built?.image}`;
    const older = history.entries.filter((entry) => !added.map(keyOf).includes(keyOf(entry)));
    const byService = Map.groupBy([...added, ...older], ({ service }) => service);
    return [...byService.values()].flatMap((entries) => entries.slice(0, maxEntriesPerService));
  });
}

/**
 * Marks the builds that are now deployed, by clearing their `replaces` field. Call this after a deploy.
 *
 * A build counts as not yet deployed while the service runs the image in `replaces`. If the field stayed set and the
 * user rolled back to that image, the next `up` would undo the rollback.
 */
export function markDeployedBuilds(api: RestClient, project: ProjectRef): Promise<void> {
  return update(api, project, ({ entries, deployedImage }) =>
    entries.map((entry) =>
      deployedImage(entry.service) === (entry.built?.image ?? entry.tag) ? { ...entry, replaces: undefined } : entry,
    ),
  );
}

/**
 * Moves each service's current image to the front of the history, so that a later `up` uses the same image. Call this
 * before services are removed.
 *
 * This matters after a rollback, when a service runs an older build. Only the deployment record says which build that
 * is, and the record loses this information when the service is removed.
 */
export function rememberCurrentImages(api: RestClient, project: ProjectRef): Promise<void> {
  return update(api, project, (history) =>
    [...Map.groupBy(history.entries, ({ service }) => service)].flatMap(([service, entries]) => {
      const tag = entries[0]?.tag ?? "";
      const image = currentImage(history, { service, image: tag })?.image;
      const current = entries.find((entry) => entry.tag === tag && entry.built?.image === image);
      if (current !== undefined) return [current, ...entries.filter((entry) => entry !== current)];
      return image === undefined ? [{ service, tag }, ...entries] : entries;
    }),
  );
}

async function update(api: RestClient, project: ProjectRef, change: (history: BuildHistory) => Entry[]) {
  return retryOnConflict(async () => {
    const { configMap, ...history } = await read(api, project);
    const json = JSON.stringify(change(history));
    if (json === JSON.stringify(history.entries)) return;
    const metadata = configMap?.metadata ?? { name: configMapName(project) };
    const data = Object.assign({}, configMap?.data, { [buildTagsKey]: json });
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata, data };
    const path = configMap ? pathOf(project) : resourcePath(configMapKind, project.namespace);
    await api.json({ method: configMap ? "PUT" : "POST", path, body });
  });
}
