import type { Composed } from "../../additions/compose/objects.ts";
import { goArchitecture } from "../../lib/images/platform.ts";
import type { Cli } from "../cli.ts";
import { type DockerHost, nodeDockerHosts, shellDockerHost } from "../images/docker_hosts.ts";
import { describeDaemon } from "../images/load_archive.ts";
import { type PushResult, pushImage } from "../images/push_image.ts";
import { shellQuote } from "../ssh.ts";

/**
 * Returns the `docker build --platform` flags needed to build for the nodes. Returns no flags if the local Docker
 * already has the architecture of a node, or if DOCKER_DEFAULT_PLATFORM is set.
 */
async function platformFlags(cli: Cli, nodes: readonly DockerHost[]): Promise<string[]> {
  if (nodes.length === 0 || cli.env.environment.DOCKER_DEFAULT_PLATFORM) return [];
  const architectures: string[] = [];
  for (const host of [shellDockerHost(cli), ...nodes])
    architectures.push(goArchitecture((await describeDaemon(host)).architecture));
  const [local = "", ...nodeArchitectures] = architectures;
  return nodeArchitectures.includes(local) ? [] : ["--platform", `linux/${nodeArchitectures[0]}`];
}

/** Builds images with the local Docker, and pushes the missing layers to the nodes. */
export async function buildImages(
  cli: Cli,
  builds: readonly Pick<Composed["builds"][number], "image" | "build">[],
): Promise<ReadonlyMap<string, PushResult>> {
  const built = new Map<string, PushResult>();
  const hosts = builds.length === 0 ? [] : await nodeDockerHosts(cli);
  const platform = await platformFlags(cli, hosts);
  for (const { image, build } of builds) {
    const { context, dockerfile, target, args = {} } = build;
    // Compose's dockerfile is relative to the build context, but `docker build --file` is not.
    const file = dockerfile === undefined || dockerfile.startsWith("/") ? dockerfile : `${context}/${dockerfile}`;
    const argv = [
      ...["docker", "build", "--tag", image, ...platform],
      ...(file === undefined ? [] : ["--file", file]),
      ...(target === undefined ? [] : ["--target", target]),
      ...Object.entries(args).flatMap(([name, value]) => ["--build-arg", value === null ? name : `${name}=${value}`]),
      context,
    ];
    // Disable build attestations. They differ in every build, so an unchanged image would get a new ID in Docker's
    // containerd image store.
    const isConfigured = cli.env.environment.BUILDX_NO_DEFAULT_ATTESTATIONS !== undefined;
    const prefix = isConfigured ? "" : "BUILDX_NO_DEFAULT_ATTESTATIONS=1 ";
    const code = await cli.env.hostInspector.run(prefix + argv.map(shellQuote).join(" "));
    if (code !== 0) throw new Error(`cannot build ${image}: docker build exited with code ${code}`);
    built.set(image, await pushImage(cli, image, hosts));
  }
  return built;
}
