/** Finds the env files that a deployer's builds can copy into the app's images. */
import { posix } from "node:path";
import { includedEntries } from "../../apps/builds/context/pack.ts";
import { BuildFailed } from "../../apps/builds/protocol.ts";
import type { ServiceBuild } from "../../apps/compose/service_builds.ts";
import { prepareBuild } from "../../apps/deploy/builds/prepare.ts";
import { diskBuildFiles } from "../builds/disk_files.ts";
import type { Cli } from "../cli.ts";
import type { IgnoredFiles } from "./ignored_files.ts";

const envFileName = /(^|\/)\.env(\.[^/]+)?$|\.env$/;

/** Returns absolute paths. `declared` has the project's env files, whatever their names. */
export async function ignoredEnvFilesIn(
  cli: Cli,
  builds: readonly ServiceBuild[],
  ignored: IgnoredFiles,
  declared: readonly string[],
): Promise<string[]> {
  const found = new Set<string>();
  for (const { build } of builds) {
    // The build reports its own problems.
    const prepared = await prepareBuild(diskBuildFiles(cli), "any", { build, secrets: [] }).catch((error: unknown) => {
      if (!(error instanceof BuildFailed)) throw error;
    });
    for (const context of prepared?.directories ?? []) {
      const name = prepared?.spec.contexts[context.index ?? -1]?.name;
      const directory = build.additional_contexts?.[name ?? ""] ?? build.context;
      for await (const { type, path } of includedEntries(context)) {
        const file = posix.join(directory, path);
        const isEnvFile = type === "file" && (envFileName.test(path) || declared.includes(file));
        if (isEnvFile && (await ignored.has(file))) found.add(file);
      }
    }
  }
  return [...found];
}
