/**
 * Wherry's version strings: "0.2.0+g1a2b3c4d" for a release, and "0.2.0-dev.20261226163500+g1a2b3c4d" for a development
 * build of that release.
 */

/** The header in which each response of the API has the server's version. */
export const versionHeader = "wherry-version";

/** Returns the release number of a version, such as "0.2.0". For a development build, this is the upcoming release. */
export const releaseOf = (version: string): string | undefined => /^\d+\.\d+\.\d+/.exec(version)?.[0];

/** Whether `version` has a lower release number than `other`. Returns false if either is not a valid version. */
export function isOlderRelease(version: string, other: string): boolean {
  const [left, right] = [version, other].map((text) => releaseOf(text)?.split(".").map(Number));
  if (left === undefined || right === undefined) return false;
  const difference = left.map((part, at) => part - (right[at] ?? 0)).find((part) => part !== 0);
  return difference !== undefined && difference < 0;
}

/**
 * Encodes a Wherry version as the build metadata that follows the "+" in a Kubernetes version. The Wherry version's own
 * "+" becomes a dot, because build metadata cannot contain one. For example, "0.2.0+g1a2b3c4d" becomes
 * "wherry.0.2.0.g1a2b3c4d".
 */
export const versionMetadata = (version: string): string => `wherry.${version.replace("+", ".")}`;

/** Extracts the Wherry version from a Node's kubeletVersion. Returns undefined if the node does not run Wherry. */
export const wherryVersionFromKubeletVersion = (kubeletVersion: string | undefined): string | undefined =>
  /\+wherry\.(.+)$/.exec(kubeletVersion ?? "")?.[1]?.replace(/\.(?=(g|src\.)[0-9a-f]{8}\b)/, "+");
