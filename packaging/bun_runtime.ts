/** Downloads Bun's runtime for another platform, and verifies it against package-lock.json. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { executableSuffix, type Platform } from "./platforms.ts";

const timeout = 600_000;

function download(specifier: string, cache: string, archive: string): void {
  const scratch = mkdtempSync(join(cache, "download-"));
  try {
    console.error(`downloading ${specifier}`);
    const name = execFileSync("npm", ["pack", "--loglevel=error", specifier], { cwd: scratch, timeout });
    renameSync(join(scratch, name.toString().trim()), archive);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** Unpacks the runtime into `directory` and returns its path. The download is cached, and verified on every use. */
export function unpackBunRuntime(root: string, platform: Platform, directory: string): string {
  const name = `@oven/bun-${platform.replace("amd64", "x64").replace("arm64", "aarch64")}`;
  const lock: { packages: Record<string, { version: string; integrity?: string }> } = JSON.parse(
    readFileSync(join(root, "package-lock.json"), "utf8"),
  );
  const locked = lock.packages[`node_modules/${name}`];
  if (locked?.integrity === undefined) throw new Error(`package-lock.json has no hash for ${name}; run npm install`);
  const cache = join(root, "node_modules/.cache/wherry");
  mkdirSync(cache, { recursive: true });
  const archive = join(cache, `bun-${locked.version}-${platform}.tgz`);
  if (!existsSync(archive)) download(`${name}@${locked.version}`, cache, archive);
  const integrity = `sha512-${createHash("sha512").update(readFileSync(archive)).digest("base64")}`;
  if (integrity !== locked.integrity) {
    rmSync(archive);
    throw new Error(
      `${name}@${locked.version} has the hash ${integrity}, but package-lock.json expects ${locked.integrity}. ` +
        "The download was deleted; try again, and check your npm registry if it fails again",
    );
  }
  mkdirSync(directory, { recursive: true });
  const file = `bun${executableSuffix(platform)}`;
  execFileSync("tar", ["-C", directory, "--strip-components=2", "-xzf", archive, `package/bin/${file}`], { timeout });
  return join(directory, file);
}
