/** Validates and normalises image references in Docker's syntax: [host[:port]/]path[:tag][@digest]. */
import { repositoryOf } from "./pull_secrets.ts";

const pathComponent = "[a-z0-9]+(?:(?:\\.|_|__|-+)[a-z0-9]+)*";
const hostLabel = "[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?";
const host = `(?:${hostLabel}(?:\\.${hostLabel})*|\\[[a-fA-F0-9:]+\\])(?::[0-9]+)?`;
const referencePattern = new RegExp(
  `^(?:${host}/)?${pathComponent}(?:/${pathComponent})*(?::[\\w][\\w.-]{0,127})?(?:@[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,})?$`,
);

/** Returns Kubernetes' error message for an invalid image reference, or undefined if it is valid. */
export function imageNameProblem(image: string): string | undefined {
  if (referencePattern.test(image) && image.length <= 4096) return undefined;
  if (referencePattern.test(image.toLowerCase()))
    return `couldn't parse image name "${image}": invalid reference format: repository name must be lowercase`;
  return `couldn't parse image name "${image}": invalid reference format`;
}

/**
 * Normalises "nginx" to "docker.io/library/nginx:latest". If the reference has both a tag and a digest, the tag is
 * dropped, because registries use only the digest.
 */
export function normalizedName(image: string): string {
  const digest = /@.*/.exec(image)?.[0];
  return repositoryOf(image) + (digest ?? `:${/:([^/:]+)$/.exec(image)?.[1] ?? "latest"}`);
}

/**
 * Whether `reference` can have found the image only as the start of its ID. Docker resolves such prefixes, which would
 * let a pod run another namespace's image by guessing two digits.
 */
export function isIdPrefixOf(reference: string, { tags }: { readonly tags: readonly string[] }): boolean {
  if (!/^(sha256:)?[0-9a-f]{1,63}$/.test(reference)) return false;
  return !tags.some((tag) => normalizedName(tag) === normalizedName(reference));
}
