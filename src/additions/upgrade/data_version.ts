/** Records the oldest release that may open a data directory. A directory without the record has no such limit. */
import { z } from "zod";
import type { Requirement } from "../../client/stored_formats.ts";
import type { Disk } from "../../env/disk.ts";
import { isOlderRelease, releaseOf } from "../../lib/version.ts";

const StoredRequirement = z.object({
  release: z.string().refine((text) => releaseOf(text) !== undefined),
  format: z.string(),
});
const pathIn = (dataDir: string) => `${dataDir}/minimum-version.json`;

async function read(disk: Disk, dataDir: string): Promise<Requirement | "damaged" | undefined> {
  if (!(await disk.exists(pathIn(dataDir)))) return undefined;
  const text = new TextDecoder().decode(await disk.readFile(pathIn(dataDir)));
  try {
    return StoredRequirement.parse(JSON.parse(text));
  } catch {
    return "damaged";
  }
}

/** Returns the reason why `version` must not open the data directory, or undefined if it may. */
export async function whyTooOld(disk: Disk, dataDir: string, version: string): Promise<string | undefined> {
  const required = await read(disk, dataDir);
  if (required === "damaged")
    return `cannot tell which version the data directory requires, because ${pathIn(dataDir)} is damaged. If this is the newest version that has run here, delete that file`;
  if (required === undefined || !isOlderRelease(version, required.release)) return undefined;
  return `Wherry ${version} is too old for the data directory ${dataDir}: the data uses ${required.format}, which requires ${required.release} or later. Install that version, or restore an older backup into an empty directory`;
}

/** Records the minimum version for the data directory, unless the recorded minimum is already at least as high. */
export async function requireVersion(disk: Disk, dataDir: string, requirement: Requirement): Promise<void> {
  if (releaseOf(requirement.release) === undefined) return;
  const current = await read(disk, dataDir);
  if (typeof current === "object" && !isOlderRelease(current.release, requirement.release)) return;
  await disk.writeFileAtomic(pathIn(dataDir), new TextEncoder().encode(`${JSON.stringify(requirement)}\n`));
}
