import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";
import { isForbidden } from "../kinds/meta/status_error.ts";
import { isOlderRelease, wherryVersionFromKubeletVersion } from "../lib/version.ts";

/**
 * Throws if a node runs 0.6.0. A server of that version stores a protection of 0.7.0 without a complaint, and no such
 * node enforces it. `protection` completes the sentence "cannot ...".
 */
export async function requireNodesToEnforce(
  listing: Promise<readonly Observed<Node>[]>,
  protection: string,
): Promise<void> {
  const nodes = await listing.catch((error: unknown) => (isForbidden(error) ? [] : Promise.reject(error)));
  for (const { metadata, status } of nodes) {
    const version = wherryVersionFromKubeletVersion(status?.nodeInfo?.kubeletVersion);
    if (version !== undefined && isOlderRelease(version, "0.7.0"))
      throw new Error(
        `cannot ${protection}, because node "${metadata.name}" runs ${version}, which would ignore that setting. Upgrade every node to 0.7.0 first`,
      );
  }
}
