/** The images in the nodes' Docker daemons: pulling them, and noticing that a tag has moved. */
import { z } from "zod";
import type { RunningCommand } from "../../env/command_runner.ts";
import { describeError } from "../../env/log.ts";
import type { Cli } from "../cli.ts";
import { type DockerHost, localDockerHost, nodeDockerHosts } from "../images/docker_hosts.ts";
import { readOutput } from "../ssh.ts";
import { type Container, specOf } from "./containers.ts";
import { localNodeName } from "./files.ts";
import { reportStep } from "./lifecycle.ts";

const Images = z.array(
  z.object({
    Id: z.string(),
    RepoDigests: z.array(z.string()).nullish(),
    Size: z.number().optional(),
    Created: z.string().optional(),
    Os: z.string().optional(),
    Architecture: z.string().optional(),
  }),
);
type Image = z.infer<typeof Images>[number];

/** Rejects if Docker does not respond in time. */
export function dockerOutput(cli: Cli, running: RunningCommand, doing: string, timeoutMs = 120_000): Promise<string> {
  return new Promise((resolve, reject) => {
    const timer = cli.env.clock.schedule(timeoutMs, () =>
      reject(new Error(`cannot ${doing}: Docker did not respond within ${timeoutMs / 1000} s`)),
    );
    readOutput(running, doing)
      .then(resolve, reject)
      .finally(() => timer.cancel());
  });
}

export async function inspectImage(host: DockerHost, image: string): Promise<Image | undefined> {
  try {
    const text = await readOutput(host.docker(["image", "inspect", "--", image]), `inspect ${image} on ${host.name}`);
    return Images.parse(JSON.parse(text))[0];
  } catch (error) {
    if (/no such image|invalid reference/i.test(describeError(error))) return undefined;
    throw error;
  }
}

/**
 * The daemons that this user can reach, each under its node's name. Empty if there is none, because most commands work
 * with only the API.
 */
export async function reachableHosts(cli: Cli): Promise<DockerHost[]> {
  try {
    const node = await localNodeName(cli);
    const hosts = node === undefined ? await nodeDockerHosts(cli) : [localDockerHost(cli, node)];
    for (const { docker } of hosts) await dockerOutput(cli, docker(["version"]), "reach Docker");
    return hosts;
  } catch {
    return [];
  }
}

/** The containers whose image name now refers to another image than the one that they run. */
export async function outdatedContainers(hosts: readonly DockerHost[], containers: readonly Container[]) {
  const outdated: { readonly container: Container; readonly host: DockerHost; readonly newId: string }[] = [];
  for (const host of hosts) {
    const own = containers.filter(({ pod, imageId }) => pod.spec.nodeName === host.name && imageId !== "");
    for (const [image, users] of Map.groupBy(own, (container) => specOf(container)?.image ?? "")) {
      const newId = (await inspectImage(host, image))?.Id;
      for (const container of users)
        if (newId && container.imageId !== newId) outdated.push({ container, host, newId });
    }
  }
  return outdated;
}

/** Pulls with the Docker CLI, which has the user's `docker login`. Resolves to the images that failed. */
export async function pullImages(
  cli: Cli,
  hosts: readonly DockerHost[],
  images: readonly string[],
  { isQuiet = false, onlyMissing = false } = {},
): Promise<string[]> {
  const failed = new Set<string>();
  for (const image of new Set(images))
    for (const host of hosts) {
      const report = (step: string) =>
        isQuiet ? undefined : reportStep(cli, "Image", image, hosts.length > 1 ? `${step} on ${host.name}` : step);
      if (onlyMissing && (await inspectImage(host, image)) !== undefined) {
        await report("Skipped: it is already present");
        continue;
      }
      await report("Pulling");
      try {
        await readOutput(host.docker(["image", "pull", "--quiet", "--", image]), `pull ${image} on ${host.name}`);
        await report("Pulled");
      } catch (error) {
        failed.add(image);
        await cli.warn(`error: ${describeError(error)}`);
      }
    }
  return [...failed];
}

export function isInLocalDocker(cli: Cli, { id }: Container): Promise<boolean> {
  const inspection = localDockerHost(cli, "this host").docker([
    "container",
    "inspect",
    "--format",
    "{{.Id}}",
    "--",
    id,
  ]);
  return readOutput(inspection, "find the container").then(
    (text) => text.trim() === id,
    () => false,
  );
}
