/** Wherry's version strings: "0.2.0+g1a2b3c4d" for a release, and "0.2.0-dev.20261226163500+g1a2b3c4d" before it. */

/** "0.2.0". A development build counts as the release that it leads to. */
export const releaseOf = (version: string): string | undefined => /^\d+\.\d+\.\d+/.exec(version)?.[0];

/** Compares releases only. False if either text is not a version. */
export function isOlderRelease(version: string, than: string): boolean {
  const [left, right] = [version, than].map((text) => releaseOf(text)?.split(".").map(Number));
  if (left === undefined || right === undefined) return false;
  const difference = left.map((part, at) => part - (right[at] ?? 0)).find((part) => part !== 0);
  return difference !== undefined && difference < 0;
}

/** The build metadata of a Kubernetes version. It cannot contain a second plus sign. */
export const versionMetadata = (version: string): string => `wherry.${version.replace("+", ".")}`;

/** Wherry's version in a Node's kubeletVersion. Undefined if the node does not run Wherry. */
export const versionInKubelet = (kubeletVersion: string | undefined): string | undefined =>
  /\+wherry\.(.+)$/.exec(kubeletVersion ?? "")?.[1]?.replace(/\.(?=(g|src\.)[0-9a-f]{8}\b)/, "+");
