/** The kubelet's route /wherry/v1/images. The CLI and Wherry's deploy code use it to look up the node's images. */
import type { ContainerRuntime, ObservedImage } from "../container/runtime.ts";
import { describeTag } from "./exact_images.ts";
import { digestsInRepositoryOf } from "./image_policy.ts";
import type { ImageOrigins } from "./origins.ts";
import { imageNameProblem } from "./reference.ts";

type Runtime = Pick<ContainerRuntime, "imageStatus" | "listImages">;

/**
 * GET lists all images, or only the image in the `name` query parameter. POST records a pull that the caller has just
 * made: `name` is the pulled reference, and `id` is the resulting image ID. `new` is set if the node lacked it.
 */
export async function handleImagesRequest(
  method: string,
  query: URLSearchParams,
  runtime: Runtime,
  origins: ImageOrigins,
  nodeArchitecture: string,
): Promise<Response> {
  const name = query.get("name");
  if (method === "POST") return recordPull(name ?? "", query, runtime, origins);
  if (method !== "GET" && method !== "HEAD") return new Response("405: Method Not Allowed\n", { status: 405 });
  if (name === null) return Response.json(await list(runtime, origins));
  const image =
    (await inspect(name, runtime)) ?? (await inspect((await origins.imageIdForDigest(name)) ?? "", runtime));
  if (image === undefined) return Response.json([]);
  const { tags, sizeBytes } = image;
  const digests: string[] = [];
  for (const digest of image.digests ?? []) if ((await origins.policy(image, digest)).isPullable) digests.push(digest);
  const described = { ...(await describeTag(origins, name, image)), nodeArchitecture };
  // `pulledAs` is the REPOSITORY@DIGEST of the image's last recorded pull.
  return Response.json([{ ...described, names: tags, sizeBytes, digests, pulledAs: await origins.digestOf(image) }]);
}

async function inspect(name: string, runtime: Runtime): Promise<ObservedImage | undefined> {
  return imageNameProblem(name) === undefined ? runtime.imageStatus(name) : undefined;
}

async function list(runtime: Runtime, origins: ImageOrigins) {
  const rows = [];
  for (const listedImage of await runtime.listImages()) {
    // Whether an untagged image is removable depends on the repositories that it was pulled from. `listImages` omits
    // those repositories, so inspect each untagged image.
    const image = (listedImage.tags.length === 0 && (await runtime.imageStatus(listedImage.id))) || listedImage;
    const { id, tags, sizeBytes } = image;
    rows.push({ names: tags, sizeBytes, id, isRemovable: (await origins.policy(image)).isRemovable });
  }
  return rows;
}

async function recordPull(name: string, query: URLSearchParams, runtime: Runtime, origins: ImageOrigins) {
  const id = query.get("id");
  const image = await inspect(name, runtime);
  if (image === undefined || image.id !== id)
    return new Response(`the name "${name}" does not refer to the image ${id} on this node\n`, { status: 409 });
  // Record the pull as private, because the Docker CLI may have used credentials.
  await origins.recordPull(name, image, {
    isPublic: false,
    digest: digestsInRepositoryOf(name, image)[0],
    isNewToNode: query.has("new"),
  });
  await origins.settle(name, undefined);
  return Response.json({});
}
