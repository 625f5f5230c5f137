/**
 * Installs and downloads what the tests need, because they cannot reach a registry from their sandbox:
 * `bun scripts/test_runner/downloads.ts [unit] [e2e] [journeys] [slow]`. Whatever is present already costs no time.
 */
import { join } from "node:path";
import { describeError } from "../../src/env/log.ts";
import { allKinds } from "../../src/kinds/all.ts";
import { installDocker, installMissing } from "../docker.ts";
import { debianDocker, dockerdCommand, isDebian, pathForBuilds } from "../docker_releases.ts";
import { type EarlierRelease, newestOlderRelease, previousRelease } from "../earlier_releases.ts";
import { findGaps } from "../kubernetes_api/gaps.ts";
import { ensureGo, runGo } from "../kubernetes_api/go.ts";
import { loadPublished } from "../kubernetes_api/published.ts";
import { stockTool, testedReleases } from "../stock_kubectl.ts";
import { busyboxLayer, program } from "../test_images.ts";
import { testPrograms } from "./test_host.ts";

/** The tests that need it are skipped, and the summary lists them. */
function optional(what: string, download: () => unknown): void {
  try {
    download();
  } catch (error) {
    console.log(`the tests that need ${what} will be skipped: ${describeError(error)}`);
  }
}

function downloadGoModules(): void {
  if (!ensureGo()) throw new Error("neither Go nor micromamba is on the PATH");
  // This opens each module that the tests read. Go would otherwise ask its checksum database about it from the sandbox.
  findGaps(allKinds, loadPublished());
  runGo(["mod", "download"], join(import.meta.dirname, "../../test/client_go"));
}

async function downloadForEndToEnd(releases: readonly EarlierRelease[]): Promise<void> {
  installMissing({ age: "age", ssh: "openssh-client" }, console.log);
  optional("a browser", () => installMissing({ chromium: "chromium" }, console.log));
  for (const release of ["v35", "v30", ...testedReleases()] as const) stockTool("kubectl", release);
  program("/usr/bin/docker-registry", "docker-registry");
  program("/usr/bin/redis-server", "redis-server");
  program("/usr/sbin/sshd", "openssh-server");
  if (isDebian) {
    pathForBuilds();
    optional("Debian 13's Docker", () => debianDocker("trixie"));
  }
  (await import("../../test/e2e/support/docker_compose.ts")).installedCompose();
  const { earlierExecutable, hasHistory } = await import("../../test/e2e/support/earlier_release.ts");
  if (hasHistory) for (const commit of releases) await earlierExecutable(commit);
  // This module installs SeaweedFS as it loads.
  await import("../../test/e2e/support/s3_server.ts");
}

export async function downloadForTests(kinds: readonly string[]): Promise<void> {
  installDocker(console.log);
  installMissing(testPrograms, console.log);
  dockerdCommand();
  busyboxLayer();
  if (kinds.includes("unit")) optional("Go", downloadGoModules);
  if (kinds.includes("journeys")) stockTool("kubectl", "v35");
  if (kinds.includes("e2e"))
    await downloadForEndToEnd(kinds.includes("slow") ? [previousRelease, newestOlderRelease] : [previousRelease]);
}

if (import.meta.main) await downloadForTests(process.argv.slice(2));
