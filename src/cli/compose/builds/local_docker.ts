/** Builds a project's images with the user's Docker, and copies them to the nodes. */

import type { BuildSecret, ServiceBuild } from "../../../apps/compose/pods/service_builds.ts";
import { isLocalContext } from "../../../apps/compose/syntax/short_syntax.ts";
import { gitHintFor, restoreDataSeenByDocker, servicePrefix } from "../../../apps/load/builds/files/prepare.ts";
import type { Selection } from "../../../apps/load/builds/untracked/selection.ts";
import { goArchitecture } from "../../../lib/images/platform.ts";
import { diskBuildFiles } from "../../builds/disk_files.ts";
import type { Cli } from "../../cli.ts";
import { type DockerHost, nodeDockerHosts, shellDockerHost } from "../../images/docker_hosts.ts";
import { inspectDaemon } from "../../images/load_archive.ts";
import { type PushResult, pushImage } from "../../images/push_image.ts";
import { replaceOnOtherNodes } from "../../images/replace_on_nodes.ts";
import { shellQuote } from "../../ssh.ts";
import { dockerHostsIfAllReachable, dockerOutput } from "../node_images.ts";
import { withSelectedContexts } from "./context_copy.ts";

/**
 * Returns the `docker build --platform` flags needed to build for the nodes. Returns no flags if the local Docker
 * already has the architecture of a node, or if DOCKER_DEFAULT_PLATFORM is set.
 */
async function platformFlags(cli: Cli, nodes: readonly DockerHost[]): Promise<string[]> {
  if (nodes.length === 0 || cli.env.environment.DOCKER_DEFAULT_PLATFORM) return [];
  const architectures: string[] = [];
  for (const host of [shellDockerHost(cli), ...nodes])
    architectures.push(goArchitecture((await inspectDaemon(host)).architecture));
  const [local = "", ...nodeArchitectures] = architectures;
  return nodeArchitectures.includes(local) ? [] : ["--platform", `linux/${nodeArchitectures[0]}`];
}

/** Whether this host has a running Docker, and can reach the nodes' Docker. */
export async function canBuildLocally(cli: Cli): Promise<boolean> {
  try {
    await dockerOutput(cli, shellDockerHost(cli).docker(["version"]), "reach Docker");
  } catch {
    return false;
  }
  return (await dockerHostsIfAllReachable(cli)).length > 0;
}

/**
 * Returns flags that name the secret's file or environment variable. The value is never passed, because other users of
 * the host can read command lines.
 */
function secretFlags(cli: Cli, secret: BuildSecret): string[] {
  if ("file" in secret) return ["--secret", `id=${secret.id},src=${secret.file}`];
  if ("problem" in secret) throw new Error(`the build secret ${secret.id} has no value: ${secret.problem}`);
  const [variable] = Object.entries(cli.env.environment).find(([, value]) => value === secret.value) ?? [];
  if (variable !== undefined) return ["--secret", `id=${secret.id},env=${variable}`];
  throw new Error(
    `the local Docker cannot read the build secret ${secret.id}, because its variable is not set in the shell. Export the variable, or add --builder cluster`,
  );
}

/** Converts a `build` section to the arguments of `docker build`. */
function dockerArguments(cli: Cli, { build, secrets }: ServiceBuild, allBuilds: readonly ServiceBuild[]): string[] {
  const { context, dockerfile, target } = build;
  // Compose's dockerfile is relative to the build context, but `docker build --file` is not.
  const isRelative = dockerfile !== undefined && !dockerfile.startsWith("/") && isLocalContext(context);
  const path = isRelative ? `${context}/${dockerfile}` : dockerfile;
  const file = build.dockerfile_inline === undefined ? path : "-";
  const contexts = Object.entries(build.additional_contexts ?? {}).map(([name, source]) => {
    const base = allBuilds.find(({ service }) => source === servicePrefix + service);
    return [name, base === undefined ? source : `docker-image://${base.image}`];
  });
  const flagPerPair = (flag: string, pairs: readonly unknown[][]) => pairs.flatMap((pair) => [flag, pair.join("=")]);
  return [
    ...(file === undefined ? [] : ["--file", file]),
    ...(target === undefined ? [] : ["--target", target]),
    ...flagPerPair("--build-arg", Object.entries(build.args ?? {})),
    ...flagPerPair("--label", Object.entries(build.labels ?? {})),
    ...flagPerPair("--build-context", contexts),
    ...secrets.flatMap((secret) => secretFlags(cli, secret)),
    ...(build.no_cache ? ["--no-cache"] : []),
    ...(build.pull ? ["--pull"] : []),
    context,
  ];
}

/** Builds the images in the given order, and pushes the missing layers to the nodes. */
export async function buildWithLocalDocker(
  cli: Cli,
  builds: readonly ServiceBuild[],
  selection: Selection,
  isQuiet = false,
): Promise<ReadonlyMap<string, PushResult>> {
  for (const serviceBuild of builds) {
    // Docker reports an unreadable context itself.
    const path = await restoreDataSeenByDocker(diskBuildFiles(cli), serviceBuild).catch(() => undefined);
    if (path !== undefined)
      throw new Error(
        `cannot build ${serviceBuild.image}: the local Docker would read ${path}, which has the data that a restore replaced. Add **/.wherry-restore to .dockerignore, or build with --builder cluster`,
      );
  }
  const pushResultsByImage = new Map<string, PushResult>();
  const hosts = builds.length === 0 ? [] : await nodeDockerHosts(cli, [], { warnsOfOtherNodes: false });
  const commonFlags = [...(await platformFlags(cli, hosts)), ...(isQuiet ? ["--quiet"] : [])];
  for (const serviceBuild of builds) {
    const { image, build } = serviceBuild;
    const dockerfilePipe =
      build.dockerfile_inline === undefined ? "" : `printf %s ${shellQuote(build.dockerfile_inline)} | `;
    // Disable build attestations. They differ in every build, so an unchanged image would get a new ID in Docker's
    // containerd image store.
    const hasUserAttestationSetting = cli.env.environment.BUILDX_NO_DEFAULT_ATTESTATIONS !== undefined;
    const prefix = hasUserAttestationSetting ? "" : "BUILDX_NO_DEFAULT_ATTESTATIONS=1 ";
    await withSelectedContexts(cli, serviceBuild, selection, async (selected, contexts) => {
      const buildFlags = dockerArguments(cli, { ...serviceBuild, build: selected }, builds);
      const argv = ["docker", "build", "--tag", image, ...commonFlags, ...buildFlags];
      const code = await cli.env.hostInspector.run(dockerfilePipe + prefix + argv.map(shellQuote).join(" "));
      if (code === 0) return;
      await selection.save({});
      const hints = [await gitHintFor(selection.files, contexts), selection.failureHint(serviceBuild.service)];
      const failure = `cannot build ${image}: docker build exited with code ${code}`;
      throw new Error([failure, ...hints].filter(Boolean).join("\n"));
    });
    pushResultsByImage.set(image, await pushImage(cli, image, hosts));
    const [{ isLocal = false, nodeName = undefined } = {}] = hosts;
    if (isLocal && nodeName !== undefined) await replaceOnOtherNodes(cli, image, nodeName);
  }
  await selection.save(Object.fromEntries(builds.map(({ service, image }) => [service, { image }])));
  return pushResultsByImage;
}
