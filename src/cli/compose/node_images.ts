import type { RunningCommand } from "../../env/command_runner.ts";
import { describeError } from "../../env/log.ts";
import type { Cli } from "../cli.ts";
import { localNodeName } from "../client/local_node_name.ts";
import { type DockerHost, inspectImage, localDockerHost, nodeDockerHosts } from "../images/docker_hosts.ts";
import { recordPull } from "../images/node_api.ts";
import { readOutput } from "../ssh.ts";
import type { Container } from "./containers.ts";
import { reportStep } from "./lifecycle.ts";

/** Returns the output of a Docker command. Throws if Docker does not respond in time. */
export function dockerOutput(cli: Cli, command: RunningCommand, action: string, timeoutMs?: number): Promise<string> {
  return withTimeout(cli, readOutput(command, action), action, timeoutMs);
}

function withTimeout<T>(cli: Cli, result: Promise<T>, action: string, timeoutMs = 120_000): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = cli.env.clock.schedule(timeoutMs, () =>
      reject(new Error(`cannot ${action}: Docker did not respond within ${timeoutMs / 1000} s`)),
    );
    result.then(resolve, reject).finally(() => timer.cancel());
  });
}

/**
 * Returns the nodes' Docker daemons, each named after its node. If any daemon is unreachable, returns an empty list
 * instead of throwing, because most commands need only the Kubernetes API. For that reason, it also never asks for
 * sudo's password.
 */
export async function dockerHostsIfAllReachable(cli: Cli): Promise<DockerHost[]> {
  try {
    const node = await localNodeName(cli);
    const hosts =
      node === undefined
        ? await withTimeout(cli, nodeDockerHosts(cli, [], { asksForPassword: false }), "reach the nodes")
        : [await localDockerHost(cli, node)];
    for (const { docker } of hosts) await dockerOutput(cli, docker(["version"]), "reach Docker");
    return hosts;
  } catch {
    return [];
  }
}

/**
 * Returns Docker's ID for the container's image. If the pod status has a registry digest instead of an ID, as it may
 * for an injected sidecar, the ID is looked up in Docker.
 */
export async function localImageId(host: DockerHost, { id, imageId }: Container): Promise<string | undefined> {
  if (!imageId.includes("@")) return imageId;
  const inspection = host.docker(["container", "inspect", "--format", "{{.Image}}", "--", id]);
  const text = await readOutput(inspection, "find the container").catch(() => "");
  return text.trim() || (await inspectImage(host, imageId))?.Id;
}

async function recordPulledImage(cli: Cli, host: DockerHost, image: string, earlierId?: string): Promise<void> {
  const id = host.nodeName && (await inspectImage(host, image))?.Id;
  if (host.nodeName && id) await recordPull(cli, host.nodeName, image, id, id !== earlierId);
}

/**
 * Pulls images with the Docker CLI, so that the user's `docker login` credentials apply. Returns the images that failed
 * to pull.
 */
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
      const earlier = await inspectImage(host, image);
      if (onlyMissing && earlier !== undefined) {
        await report("Skipped: it is already present");
        continue;
      }
      await report("Pulling");
      try {
        await readOutput(host.docker(["image", "pull", "--quiet", "--", image]), `pull ${image} on ${host.name}`);
        // A failure to record the pull is harmless. The node then assumes that the image was built locally, so it backs
        // the image up and does not prune it.
        await recordPulledImage(cli, host, image, earlier?.Id).catch(() => {});
        await report("Pulled");
      } catch (error) {
        failed.add(image);
        await cli.warn(`error: ${describeError(error)}`);
      }
    }
  return [...failed];
}

export async function isInLocalDocker(cli: Cli, { id }: Container): Promise<boolean> {
  const inspection = (await localDockerHost(cli)).docker(["container", "inspect", "--format", "{{.Id}}", "--", id]);
  return readOutput(inspection, "find the container").then(
    (text) => text.trim() === id,
    () => false,
  );
}
