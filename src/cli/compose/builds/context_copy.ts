/** Gives the local Docker a copy of a context, because it has no other way to leave out files of all its contexts. */
import { posix } from "node:path";
import { mayCover } from "../../../apps/builds/context/copy_sources.ts";
import { IgnoreRules } from "../../../apps/builds/context/dockerignore.ts";
import { gitRulesText, withoutGit } from "../../../apps/builds/context/git_directory.ts";
import { archiveOf, includedEntries } from "../../../apps/builds/context/pack.ts";
import { BuildFailed } from "../../../apps/builds/protocol.ts";
import type { ServiceBuild } from "../../../apps/compose/pods/service_builds.ts";
import { dockerfilePath, type LocalContext, localContextsOf } from "../../../apps/load/builds/files/prepare.ts";
import type { Selection } from "../../../apps/load/builds/untracked/selection.ts";
import { absolutePathIn, entriesOutside } from "../../../apps/load/builds/untracked/survey.ts";
import { diskBuildFiles } from "../../builds/disk_files.ts";
import type { Cli } from "../../cli.ts";
import { readOutput } from "../../ssh.ts";

const copyTimeoutMs = 30 * 60_000;

/** Calls `work` with a build whose contexts lack what the selection leaves out. Other contexts are used in place. */
export async function withSelectedContexts<T>(
  cli: Cli,
  { build }: ServiceBuild,
  selection: Selection,
  work: (build: ServiceBuild["build"], contexts: readonly LocalContext[]) => Promise<T>,
): Promise<T> {
  const onDisk = diskBuildFiles(cli);
  const contexts = await localContextsOf(onDisk, build).catch((error: unknown) => {
    // Docker reports a missing file itself.
    if (error instanceof BuildFailed) return [];
    throw error;
  });
  const toCopy = new Set<string | undefined>();
  for (const context of contexts) if (await readsLeftOutFile(context, selection)) toCopy.add(context.name);
  if (toCopy.size === 0) return work(build, contexts);

  const run = (program: string, args: readonly string[], input?: AsyncIterable<Uint8Array>) =>
    readOutput(cli.env.commandRunner.start(program, args, input, copyTimeoutMs), "copy the build's context");
  // /tmp may be in memory.
  const template = posix.join(cli.env.environment.TMPDIR || "/var/tmp", "wherry-context-XXXXXXXX");
  const top = (await run("mktemp", ["-d", template])).trim();
  const remove = () => run("chmod", ["-R", "u+w", top]).finally(() => run("rm", ["-rf", top]));
  const forget = cli.env.onInterrupt?.(() => [], remove);
  try {
    const copy = { ...build, additional_contexts: { ...build.additional_contexts } };
    if (build.dockerfile_inline === undefined) copy.dockerfile = await dockerfilePath(onDisk, build);
    for (const [index, { name, files, sources }] of (await localContextsOf(selection.files, build)).entries()) {
      if (!toCopy.has(name)) continue;
      const entries = await Array.fromAsync(includedEntries(withoutGit(files, sources)));
      const archive = archiveOf(entries.map((entry) => ({ ...entry, path: posix.join(`${index}`, entry.path) })));
      await run("tar", ["-xpf", "-", "-C", top], archive);
      if (name === undefined) copy.context = `${top}/${index}`;
      else copy.additional_contexts[name] = `${top}/${index}`;
    }
    return await work(copy, contexts);
  } finally {
    forget?.();
    await remove();
  }
}

async function readsLeftOutFile(context: LocalContext, { isLeftOut }: Selection): Promise<boolean> {
  const { files, sources } = context;
  const gitRules = new IgnoreRules(gitRulesText(files.dockerignoreText, sources));
  const skipped = new Set<string>();
  for await (const { path, type } of entriesOutside(files, skipped)) {
    if (!mayCover(sources, path, type === "directory")) skipped.add(path);
    else if (gitRules.excludes(path) || isLeftOut(absolutePathIn(context, path))) return true;
  }
  return false;
}
