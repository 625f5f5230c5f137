/**
 * Remembers which image was built for each service. Docker Compose moves a tag for this purpose, but the images that
 * the cluster builds have immutable names.
 */
import { z } from "zod";
import { builtImagePrefix } from "../../../additions/builds/image_name.ts";
import { BuiltImage } from "../../../additions/builds/protocol.ts";
import type { BuiltImages } from "../../../additions/compose/context.ts";
import { objectName } from "../../../additions/compose/names.ts";
import type { ServiceBuild } from "../../../additions/compose/service_builds.ts";
import type { ProjectName } from "../../../additions/deploy/generated_values.ts";
import { readRecord, undefinedIfHidden } from "../../../additions/deploy/record/store.ts";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { fieldOf } from "../../../lib/record.ts";

const Entry = z.object({
  service: z.string(),
  /** The tag that Docker Compose would have moved. */
  tag: z.string(),
  /** Undefined if Docker has built or pulled the tag itself. */
  built: BuiltImage.optional(),
  /** The image that was deployed at the time of the build, or "" if none was. Unset once the build is deployed. */
  replaces: z.string().optional(),
});
type Entry = z.infer<typeof Entry>;
type TaggedService = Pick<ServiceBuild, "service" | "image">;

export interface BuildHistory {
  /** Newest first. */
  readonly entries: readonly Entry[];
  /** The service's image in the last deploy from any entry point, including rollbacks. */
  deployedImage(service: string): string | undefined;
}

const historyKey = "builds.json";
const maxEntriesPerService = 6;

/** The ConfigMap has no project label, so it outlives `down`. The images that it names are not garbage-collected. */
const configMapName = ({ name }: ProjectName) => `wherry-builds.${objectName(name)}`;
const pathOf = (project: ProjectName) => resourcePath(configMapKind, project.namespace, configMapName(project));

async function read(api: RestClient, project: ProjectName) {
  const [configMap, record] = await Promise.all([
    findObject(api, pathOf(project)).catch(undefinedIfHidden),
    readRecord(api, { type: "compose", name: project.name, namespace: project.namespace }),
  ]);
  const deployedImage = (service: string) => record?.services.find(({ name }) => name === objectName(service))?.image;
  return { configMap, entries: parseEntries(fieldOf(configMap, "data", historyKey)), deployedImage };
}

export const readBuildHistory: (api: RestClient, project: ProjectName) => Promise<BuildHistory> = read;

/** A damaged list counts as empty, which at worst causes another build. */
function parseEntries(json: unknown): Entry[] {
  try {
    return z.array(Entry).parse(JSON.parse(String(json)));
  } catch {
    return [];
  }
}

/**
 * Returns the cluster-built image that the service runs unless it is built again, or undefined if it runs its tag.
 * The last build or the last deploy decides, whichever came later.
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

/** Makes the next `up` use the new images. A service that is not in `images` goes back to its tag. */
export function recordBuilds(
  api: RestClient,
  project: ProjectName,
  services: readonly TaggedService[],
  images: Readonly<Record<string, BuiltImage>>,
): Promise<void> {
  return update(api, project, (history) => {
    const added = services
      .filter((one) => (images[one.service] ?? currentImage(history, one)) !== undefined)
      .map(({ service, image: tag }) => ({
        ...{ service, tag, built: images[service] },
        replaces: history.deployedImage(service) ?? "",
      }));
    const keyOf = ({ service, tag, built }: Entry) => `${service} ${tag} ${built?.image}`;
    const older = history.entries.filter((entry) => !added.map(keyOf).includes(keyOf(entry)));
    const byService = Map.groupBy([...added, ...older], ({ service }) => service);
    return [...byService.values()].flatMap((entries) => entries.slice(0, maxEntriesPerService));
  });
}

/**
 * Marks the builds that are now deployed. Call this after a deploy. Otherwise, `up` would bring back a build that a
 * later rollback has replaced.
 */
export function markDeployedBuilds(api: RestClient, project: ProjectName): Promise<void> {
  return update(api, project, ({ entries, deployedImage }) =>
    entries.map((entry) =>
      deployedImage(entry.service) === (entry.built?.image ?? entry.tag) ? { ...entry, replaces: undefined } : entry,
    ),
  );
}

/**
 * Moves each service's current image to the front of the history. Call this before services are removed, because
 * afterwards nothing shows that a rollback has replaced the newest build.
 */
export function rememberCurrentImages(api: RestClient, project: ProjectName): Promise<void> {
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

async function update(api: RestClient, project: ProjectName, change: (history: BuildHistory) => Entry[]) {
  return retryOnConflict(async () => {
    const { configMap, ...history } = await read(api, project);
    const json = JSON.stringify(change(history));
    if (json === JSON.stringify(history.entries)) return;
    const metadata = configMap?.metadata ?? { name: configMapName(project) };
    const data = Object.assign({}, configMap?.data, { [historyKey]: json });
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata, data };
    const path = configMap ? pathOf(project) : resourcePath(configMapKind, project.namespace);
    await api.json({ method: configMap ? "PUT" : "POST", path, body });
  });
}
