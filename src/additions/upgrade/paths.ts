/** The part of the upgrade API that needs no schemas, so that the console can use it without loading them. */

/** GET returns an `UpgradeOverview`. POST takes an `UpgradeRequest` and returns an `Upgrade`. */
export const upgradePath = "/wherry/v1/upgrade";
/** PUT takes an `ArchiveChunk`, and returns the `node` that stores the archive. Send chunks in order. */
export const archivePath = `${upgradePath}/archive`;

export const chunkBytes = 1024 * 1024;

export const isRunning = ({ phase }: { readonly phase: string }): boolean =>
  phase !== "succeeded" && phase !== "failed";
