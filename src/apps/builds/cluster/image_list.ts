/**
 * The list of a namespace's built images, with the inputs that each was built from. It is a ConfigMap in kube-system,
 * so that the namespace's users can influence neither which image is reused nor which is removed.
 */
import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { canonicalJson } from "../../../lib/json/fields.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { imageListPrefix } from "../../../wherry_api/deploy/built_images.ts";
import { builtImageName } from "../image_name.ts";
import { BuiltImage } from "../protocol.ts";

/** What is known about an image besides its name. Versions before 0.3.0 store none of this. */
const Details = z.object({
  metadata: BuiltImage.omit({ image: true }).optional(),
  /** The builds that led to this image, newest first. `inputs` is signed, so that it reveals no build secret. */
  builds: z.array(z.object({ inputs: z.string(), bases: z.string().optional() })).optional(),
  /** The node that built it last, and so has it in its cache. */
  node: z.string().optional(),
  builtAtMs: z.number().optional(),
  /** A later build ran without the cache, so this image is reused only where it already runs. */
  isSuperseded: z.boolean().optional(),
  /** A release has used the image, or no client got its name. Being among the newest then does not keep it. */
  needsReference: z.boolean().optional(),
});

export interface ListedImage extends Readonly<z.infer<typeof Details>> {
  readonly name: string;
  readonly image: string;
}

/** The images of one name are in the order of their last builds, oldest first. */
export type ImageList = readonly ListedImage[];

const listOf = (namespace: string) => ({ namespace: "kube-system", name: `${imageListPrefix}${namespace}` });
/** The key NAME has the tags. This key has their details. No name starts with "_". */
const detailsKey = (name: string) => `_${name}`;
const maxBuildsPerImage = 8;

const tagOf = (image: string): string => image.slice(image.lastIndexOf(":") + 1);

const findList = (client: Client, namespace: string) =>
  client.get(configMapKind, listOf(namespace)).catch(ignoreNotFound);

export const readImageList = async (client: Client, namespace: string): Promise<ImageList> =>
  decode(namespace, (await findList(client, namespace))?.data);

export function updateImageList(client: Client, namespace: string, change: (list: ImageList) => ImageList) {
  return retryOnConflict(async () => {
    const stored = await findList(client, namespace);
    const data = encode(change(decode(namespace, stored?.data)));
    if (stored === undefined) await client.create(configMapKind, { metadata: listOf(namespace), data });
    else if (canonicalJson(data) !== canonicalJson(stored.data ?? {}))
      await client.update(configMapKind, { ...mutableCopy(stored), data });
  });
}

export async function deleteImageList(client: Client, namespace: string): Promise<void> {
  await client.delete(configMapKind, listOf(namespace));
}

function decode(namespace: string, data: Readonly<Record<string, string>> = {}): ImageList {
  return Object.entries(data).flatMap(([name, tags]) => {
    if (name.startsWith("_")) return [];
    const details = parseDetails(data[detailsKey(name)]);
    return (tags.match(/\S+/g) ?? []).map((tag) => ({
      ...details[tag],
      name,
      image: builtImageName(namespace, name, tag),
    }));
  });
}

/** Damaged details count as none, which at worst causes another build. */
function parseDetails(json: string | undefined): Record<string, z.infer<typeof Details>> {
  return tryParseJsonAs(z.record(z.string(), Details), json) ?? {};
}

function encode(list: ImageList): Record<string, string> {
  return Object.fromEntries(
    [...Map.groupBy(list, ({ name }) => name)].flatMap(([name, images]) => [
      [name, images.map(({ image }) => tagOf(image)).join("\n")],
      [
        detailsKey(name),
        JSON.stringify(Object.fromEntries(images.map((one) => [tagOf(one.image), Details.parse(one)]))),
      ],
    ]),
  );
}

export const builtImageOf = (listed: ListedImage | undefined): BuiltImage | undefined =>
  listed?.metadata && { ...listed.metadata, image: listed.image };

/** Finds the newest image with these inputs. An image in `running` is preferred, so that a rollback stays in effect. */
export function findByInputs(list: ImageList, name: string, inputs: string, running: readonly string[]) {
  const matches = list.filter((one) => one.name === name && one.builds?.some((build) => build.inputs === inputs));
  return matches.findLast(({ image }) => running.includes(image)) ?? matches.findLast((one) => !one.isSuperseded);
}

export interface FinishedBuild {
  readonly name: string;
  readonly built: BuiltImage;
  readonly inputs: string | undefined;
  readonly bases: string | undefined;
  readonly noCache: boolean;
  readonly node: string;
  readonly startedAtMs: number;
}

/** Finds an earlier image that the build would have reproduced if it had had that image's cache. */
export function findEquivalent(list: ImageList, { name, built, inputs, bases, noCache }: FinishedBuild) {
  if (noCache || inputs === undefined || bases === undefined) return undefined;
  return list.findLast(
    (one) =>
      one.name === name &&
      !one.isSuperseded &&
      one.metadata?.architecture === built.architecture &&
      one.builds?.some((build) => build.inputs === inputs && build.bases === bases),
  );
}

/** Makes `result` the newest image of its name. It is the build's own image, or an equivalent one. */
export function withBuild(list: ImageList, build: FinishedBuild, result: BuiltImage): ImageList {
  const { name, built, inputs, bases, noCache, startedAtMs } = build;
  const { image, ...metadata } = result;
  const earlier = list.find((one) => one.image === image);
  const node = built.image === image ? build.node : earlier?.node;
  const builds = [
    ...(inputs === undefined ? [] : [{ inputs, bases }]),
    ...(earlier?.builds ?? []).filter((one) => one.inputs !== inputs),
  ].slice(0, maxBuildsPerImage);
  const others = withUnusedImage(list, name, built.image)
    .filter((one) => one.image !== image)
    .map((one) => (noCache && one.name === name ? { ...one, isSuperseded: true } : one));
  return [...others, { name, image, metadata, builds, node, builtAtMs: startedAtMs }];
}

/** Lists an image that no client knows, as the oldest, so that it is removed and pushes out no other image. */
export const withUnusedImage = (list: ImageList, name: string, image: string): ImageList =>
  list.some((one) => one.image === image) ? list : [{ name, image, needsReference: true }, ...list];
