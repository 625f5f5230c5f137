/** Builds earlier releases from the git history. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, mkdtemp, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { cacheDirectory } from "../../../scripts/cache_directory.ts";
import { type EarlierRelease, earlierReleases } from "../../../scripts/earlier_releases.ts";
import { must } from "./command.ts";
import { root } from "./node_under_test.ts";

export const hasHistory = earlierReleases.every(
  (commit) => spawnSync("git", ["-C", root, "cat-file", "-e", commit]).status === 0,
);

/** Resolves to the path of the executable. It is built once on each host, which needs the npm registry. */
export async function earlierExecutable(commit: EarlierRelease): Promise<string> {
  const path = join(cacheDirectory, `wherry-${commit}`);
  if (existsSync(path)) return path;
  await mkdir(cacheDirectory, { recursive: true });
  const sources = await mkdtemp(`${path}-`);
  const options = { cwd: sources, timeoutMs: 600_000 };
  try {
    await must("git", ["-C", root, "archive", "--output", join(sources, "sources.tar"), commit], options);
    await must("tar", ["-xf", "sources.tar"], options);
    // The release gets its own packages and its own Bun, as its users have them.
    await must("env", ["CC=false", "CXX=false", "npm", "ci", "--no-audit", "--no-fund"], options);
    await must(
      join(sources, "node_modules/.bin/bun"),
      ["scripts/build.ts", "--outfile", join(sources, "built")],
      options,
    );
    await rename(join(sources, "built"), path);
    return path;
  } finally {
    await rm(sources, { recursive: true, force: true });
  }
}
