/** Records the oldest release that may open a data directory. A directory without the record has no such limit. */
import { z } from "zod";
import type { VersionRequirement } from "../../client/stored_formats.ts";
import type { Disk } from "../../env/disk.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { isOlderRelease, releaseOf } from "../../lib/version.ts";

const StoredRequirement = z.object({
  release: z.string().refine((text) => releaseOf(text) !== undefined),
  // The storage format that requires this release.
  format: z.string(),
});
const requirementPath = (dataDir: string) => `${dataDir}/minimum-version.json`;

async function readRequirement(disk: Disk, dataDir: string): Promise<VersionRequirement | "damaged" | undefined> {
  if (!(await disk.exists(requirementPath(dataDir)))) return undefined;
  const text = new TextDecoder().decode(await disk.readFile(requirementPath(dataDir)));
  return tryParseJsonAs(StoredRequirement, text) ?? "damaged";
}

/** Returns the reason why `version` must not open the data directory, or undefined if it may. */
export async function whyVersionIsTooOld(disk: Disk, dataDir: string, version: string): Promise<string | undefined> {
  const requirement = await readRequirement(disk, dataDir);
  if (requirement === "damaged")
    return `cannot tell which version the data directory requires, because ${requirementPath(dataDir)} is damaged. If this is the newest version that has run here, delete that file`;
  if (requirement === undefined || !isOlderRelease(version, requirement.release)) return undefined;
  return `Wherry ${version} is too old for the data directory ${dataDir}: the data uses ${requirement.format}, which requires ${requirement.release} or later. Install that version, or restore an older backup into an empty directory`;
}

/** Records the minimum version for the data directory. It never falls, except after the relay is removed. */
export async function recordMinimumVersion(
  disk: Disk,
  dataDir: string,
  requirement: VersionRequirement | undefined,
): Promise<void> {
  const current = await readRequirement(disk, dataDir);
  const isLifted = typeof current === "object" && current.format === "relay" && requirement?.format !== "relay";
  if (isLifted && requirement === undefined) return disk.remove(requirementPath(dataDir));
  if (requirement === undefined || releaseOf(requirement.release) === undefined) return;
  if (!isLifted && typeof current === "object" && !isOlderRelease(current.release, requirement.release)) return;
  await disk.writeFileAtomic(requirementPath(dataDir), new TextEncoder().encode(`${JSON.stringify(requirement)}\n`));
}
