import { z } from "zod";
import { normalizeReference } from "./references.ts";

/** The fields used from the output of `docker image inspect`. */
export const DockerImage = z.object({
  Id: z.string(),
  Size: z.number(),
  RepoTags: z
    .array(z.string())
    .nullish()
    .transform((list) => list ?? []),
  RepoDigests: z
    .array(z.string())
    .nullish()
    .transform((list) => list ?? []),
});
export type DockerImage = z.infer<typeof DockerImage>;

export interface ImagesInUse {
  /** Ids of the images of all containers of the Engine, also of those that have ended. */
  readonly ids: ReadonlySet<string>;
  /** Images that pods and workloads of the cluster name, also those that are scaled to nothing. */
  readonly names: readonly string[];
}

/** Images that are safe to remove: no container uses them, no workload refers to them, and they can be pulled again. */
export function unusedImages(images: readonly DockerImage[], { ids, names }: ImagesInUse): DockerImage[] {
  const named = new Set(names.map(normalizeReference));
  return images.filter(
    ({ Id, RepoTags, RepoDigests }) =>
      !ids.has(Id) &&
      RepoDigests.length > 0 &&
      ![...RepoTags, ...RepoDigests].some((name) => named.has(normalizeReference(name))),
  );
}
