/** Pulls and builds images for `up`, as Compose does before it changes a container. */
import { Option } from "@commander-js/extra-typings";
import { imageOf } from "../../additions/compose/container.ts";
import type { Project } from "../../additions/compose/project.ts";
import type { Cli } from "../cli.ts";
import { type DockerHost, inspectImage, nodeDockerHosts } from "../images/docker_hosts.ts";
import { buildImages } from "./build.ts";
import { serviceSpec } from "./canonical_form.ts";
import { pullImages } from "./node_images.ts";

export const pullOption = new Option("--pull <policy>", "When to pull images (default: policy)").choices([
  "always",
  "missing",
  "never",
  "policy",
]);

export interface ImageFlags {
  /** If undefined, only missing images are built. */
  readonly build?: boolean | undefined;
  readonly pull?: string | undefined;
  readonly quietPull?: boolean | undefined;
  /**
   * If true, missing images are pulled now instead of later by the nodes. Set if the services are about to be removed
   * and re-created, so that they are not down during the pull.
   */
  readonly pullsMissing?: boolean | undefined;
}

/**
 * Pulls and builds the services' images according to `flags`. `hosts` are the reachable Docker daemons. Any image that
 * is still missing is pulled later by the nodes.
 */
export async function prepareImages(
  cli: Cli,
  hosts: readonly DockerHost[],
  { project, services }: { readonly project: Project; readonly services: readonly string[] },
  flags: ImageFlags,
): Promise<void> {
  const isPresent = async (image: string) =>
    (await Promise.all(hosts.map((host) => inspectImage(host, image)))).every((found) => found !== undefined);
  const pulls: string[] = [];
  const builds: Parameters<typeof buildImages>[1][number][] = [];
  for (const name of services) {
    const spec = serviceSpec(project, name);
    const image = imageOf({ project }, name, spec);
    const policy = flags.pull === undefined || flags.pull === "policy" ? spec.pull_policy : flags.pull;
    const { build } = spec;
    if (build !== undefined && (flags.build ?? (policy === "build" || !(await isPresent(image)))))
      builds.push({ image, build });
    else if (policy === "always" && spec.image !== undefined && (hosts.length > 0 || flags.pull === "always"))
      pulls.push(image);
    else if (flags.pull === "never" && (hosts.length === 0 || !(await isPresent(image))))
      throw new Error(
        hosts.length === 0
          ? "--pull never needs access to the nodes' Docker. Set pull_policy: never in the Compose file instead"
          : `the image ${image} is not present, and --pull never was given, so nothing was changed`,
      );
    else if (flags.pullsMissing && build === undefined && !(await isPresent(image))) pulls.push(image);
    else if (build !== undefined && hosts.length === 0)
      await cli.warn(
        `note: ${image} is not built, because the nodes' images cannot be checked. To build it, use --build`,
      );
  }
  if (pulls.length > 0) {
    const failed = await pullImages(cli, await nodeDockerHosts(cli), pulls, { isQuiet: flags.quietPull === true });
    if (failed.length > 0) throw new Error(`nothing was changed, because ${failed.join(", ")} cannot be pulled`);
  }
  await buildImages(cli, builds);
}
