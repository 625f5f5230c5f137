/** The version of a build. It depends only on the commit and the sources, so the same input gives the same version. */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

const lockFile = "package-lock.json";

function git(root: string, ...args: string[]): string | undefined {
  // Without this check, git would describe a repository that merely contains the sources.
  if (!existsSync(join(root, ".git"))) return undefined;
  const { status, stdout } = spawnSync("git", ["-C", root, ...args], { encoding: "utf8", timeout: 60_000 });
  return status === 0 ? stdout.trim() : undefined;
}

/** The checked-out commit, or undefined without git. */
export function lastCommit(root: string): { readonly hash: string; readonly time: Date } | undefined {
  const [hash, seconds] = git(root, "log", "-1", "--no-show-signature", "--format=%H %ct")?.split(" ") ?? [];
  return hash === undefined ? undefined : { hash, time: new Date(Number(seconds) * 1000) };
}

/**
 * - At the tag vRELEASE: `RELEASE+gCOMMIT`.
 * - At any other commit: `RELEASE-dev.COMMIT_TIME+gCOMMIT`, followed by `.src.HASH` if there are uncommitted changes.
 * - Without git: `RELEASE-dev+src.HASH`.
 */
export function buildVersion(root: string, release: string): string {
  const commit = lastCommit(root);
  if (commit === undefined) return `${release}-dev+src.${sourceHash(root)}`;
  const isClean = git(root, "status", "--porcelain", "--", "src", lockFile) === "";
  const metadata = `g${commit.hash.slice(0, 8)}${isClean ? "" : `.src.${sourceHash(root)}`}`;
  if (isClean && git(root, "tag", "--points-at", "HEAD")?.split("\n").includes(`v${release}`))
    return `${release}+${metadata}`;
  const time = commit.time.toISOString().slice(0, 19).replace(/\D/g, "");
  return `${release}-dev.${time}+${metadata}`;
}

function sourceHash(root: string): string {
  const hash = createHash("sha256");
  const sources = readdirSync(join(root, "src"), { recursive: true, encoding: "utf8" }).map((name) => `src/${name}`);
  for (const path of [lockFile, ...sources.sort()])
    if (statSync(join(root, path)).isFile()) hash.update(`${path}\0`).update(readFileSync(join(root, path)));
  return hash.digest("hex").slice(0, 8);
}
