/**
 * Decides whether an image may be garbage-collected, shared with other nodes or left out of backups, based on the
 * node's record of pulls. The rules are in DESIGN.md. This module does no I/O.
 */

import { isExactName } from "../../wherry_api/deploy/exact_images.ts";
import type { ObservedImage } from "../container/runtime.ts";
import { repositoryOf } from "./pull_secrets.ts";
import { normalizedName } from "./reference.ts";

/**
 * The record of one registry pull by Wherry. If the image was copied from another node, the record describes that
 * node's pull.
 */
export interface PullRecord {
  readonly id: string;
  /**
   * A digest of the image's layers and config. Unlike `id`, it is the same in Docker's classic and containerd image
   * stores.
   */
  readonly content?: string | undefined;
  /**
   * The normalized image name. Absent if a later pull of that name returned a different image, or if a version before
   * 0.2.1 did not record the name.
   */
  readonly name?: string | undefined;
  /** REPOSITORY@DIGEST in the registry. */
  readonly digest?: string | undefined;
  /** True if the image was pulled without credentials. */
  readonly isPublic: boolean;
}

export type ImageForPolicy = Pick<ObservedImage, "id" | "content" | "tags" | "digests" | "sources">;

/** What may be done with an image. Below, "this name" is the reference by which a pod uses the image. */
export interface ImagePolicy {
  /** True if the image can be pulled again under this name. */
  readonly isPullable: boolean;
  /** True if the image can be pulled again under each of its tags, so it may be removed. */
  readonly isRemovable: boolean;
  /**
   * True if `imagePullPolicy: Always` pulls this name from the registry. If false, as for a locally built image, the
   * local copy is used.
   */
  readonly followsRegistry: boolean;
  /** True if other nodes may fetch the image, because no credentials were used to obtain it. */
  readonly isShareable: boolean;
  /** True if the image was pulled under this name without credentials. */
  readonly isPublic: boolean;
  /** REPOSITORY@DIGEST, if the image came from this name's repository. */
  readonly digest: string | undefined;
}

export const isSameImage = (a: Pick<PullRecord, "id" | "content">, b: Pick<PullRecord, "id" | "content">): boolean =>
  a.id === b.id || (a.content !== undefined && a.content === b.content);

/** Returns the image's normalized REPOSITORY@DIGEST references that have the same repository as `name`. */
export const digestsInRepositoryOf = (name: string, { digests = [] }: ImageForPolicy): string[] =>
  digests.filter((one) => repositoryOf(one) === repositoryOf(name)).map(normalizedName);

/**
 * Returns true if `source` is the repository of `name`. `source` may lack the registry's port, because the containerd
 * image store omits it.
 */
function isSourceOf(source: string, name: string): boolean {
  const repository = repositoryOf(name);
  const withoutPort = repository.replace(/:\d+\//, "/");
  return [repository, repositoryOf(withoutPort)].includes(repositoryOf(source));
}

/** Computes the policy for an image. `name` is the reference by which a pod uses the image. */
export function imagePolicy(pulls: readonly PullRecord[], image: ImageForPolicy, name: string = image.id): ImagePolicy {
  const imagePulls = pulls.filter((pull) => isSameImage(pull, image));
  const pullOf = (reference: string) => {
    const normalized = normalizedName(reference);
    return imagePulls.find((pull) => pull.name === normalized || pull.digest === normalized);
  };
  const pull = pullOf(name);
  const { sources, tags } = image;
  // `sources` lists the repositories that Docker pulled the image from, and is empty for a locally built image. It does
  // not record tags. So without a pull record, only a name with a digest is known to be pullable.
  const isFromRepository = sources?.some((source) => isSourceOf(source, name)) === true;
  const isInRegistry = imagePulls.length > 0 || (sources ?? []).length > 0;
  return {
    isPullable: pull !== undefined || (isFromRepository && name.includes("@")),
    isRemovable:
      (isInRegistry || tags.some(isExactName)) && tags.every((tag) => isExactName(tag) || pullOf(tag) !== undefined),
    followsRegistry:
      pull !== undefined ||
      isFromRepository ||
      imagePulls.some(({ digest }) => digest && repositoryOf(digest) === repositoryOf(name)),
    isShareable: imagePulls.length > 0 ? imagePulls.some(({ isPublic }) => isPublic) : sources?.length === 0,
    isPublic: pull?.isPublic === true,
    digest:
      pull?.digest ?? (pull !== undefined || isFromRepository ? digestsInRepositoryOf(name, image)[0] : undefined),
  };
}
