/**
 * The paths and constants of the upgrade API. They are separate from the schemas, so that the web console can import
 * them without loading the schemas.
 */

/** GET returns an `UpgradeOverview`. POST takes an `UpgradeRequest` and returns an `Upgrade`. */
export const upgradePath = "/wherry/v1/upgrade";
/** PUT takes an `ArchiveChunk`, and returns the name of the node that stores the archive. Send chunks in order. */
export const archivePath = `${upgradePath}/archive`;

export const chunkBytes = 1024 * 1024;

export const isUpgradeRunning = ({ phase }: { readonly phase: string }): boolean =>
  phase !== "succeeded" && phase !== "failed";
