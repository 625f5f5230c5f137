import type { Composed } from "../../compose/objects.ts";
import type { Cli } from "../cli.ts";
import { nodeDockerHosts } from "../images/docker_hosts.ts";
import { type PushResult, pushImage } from "../images/push_image.ts";
import { shellQuote } from "../ssh.ts";

/** Builds images with the local Docker, and pushes the missing layers to the nodes. */
export async function buildImages(cli: Cli, builds: Composed["builds"]): Promise<ReadonlyMap<string, PushResult>> {
  const built = new Map<string, PushResult>();
  const engines = builds.length === 0 ? [] : await nodeDockerHosts(cli);
  for (const { image, build } of builds) {
    const { context, dockerfile, target, args = {} } = build;
    // Docker wants the file's own path; compose has it in the context.
    const file = dockerfile === undefined || dockerfile.startsWith("/") ? dockerfile : `${context}/${dockerfile}`;
    const words = [
      ...["docker", "build", "--tag", image],
      ...(file === undefined ? [] : ["--file", file]),
      ...(target === undefined ? [] : ["--target", target]),
      ...Object.entries(args).flatMap(([name, value]) => ["--build-arg", value === null ? name : `${name}=${value}`]),
      context,
    ];
    // An attestation differs in each build, and would give an unchanged image a new ID in the containerd store.
    const isConfigured = cli.env.environment.BUILDX_NO_DEFAULT_ATTESTATIONS !== undefined;
    const prefix = isConfigured ? "" : "BUILDX_NO_DEFAULT_ATTESTATIONS=1 ";
    const code = await cli.env.machine.run(prefix + words.map(shellQuote).join(" "));
    if (code !== 0) throw new Error(`cannot build ${image}: docker build exited with code ${code}`);
    built.set(image, await pushImage(cli, image, engines));
  }
  return built;
}
