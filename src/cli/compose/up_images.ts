/** Pulls and builds images for `up` and `run`, as Compose does before it changes a container. */

import { Option } from "@commander-js/extra-typings";
import { inspectThroughApi } from "../../apps/apply/workloads/pinned_images.ts";
import { imageOf } from "../../apps/compose/pods/container.ts";
import { type ServiceBuild, shortImageName } from "../../apps/compose/pods/service_builds.ts";
import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import { readList } from "../../client/rest/object.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { type DockerHost, inspectImage, nodeDockerHosts } from "../images/docker_hosts.ts";
import { showNotices, warningOf } from "../output/events.ts";
import { type BuilderFlags, buildAndRecord } from "./builds/builder.ts";
import { readBuildHistory, recordBuilds } from "./builds/history.ts";
import { withBaseBuilds } from "./builds/selection.ts";
import { serviceSpec } from "./canonical_form.ts";
import { type ComposeDeployment, reloadServices } from "./deployment.ts";
import { isInFork, movedTagError, newVersionAdvice } from "./fork_images.ts";
import { pullImages } from "./node_images.ts";

export const pullOption = new Option("--pull <policy>", "When to pull images (default: policy)").choices([
  "always",
  "missing",
  "never",
  "policy",
]);

export interface ImageFlags extends BuilderFlags {
  /**
   * Which images to build:
   * - true: all images.
   * - false: none.
   * - undefined: images that are missing or have `pull_policy: build`.
   */
  readonly build?: boolean | undefined;
  readonly pull?: string | undefined;
  readonly quietPull?: boolean | undefined;
  /**
   * If true, missing images are pulled now instead of later by the nodes. Set if the services are about to be removed
   * and re-created, so that they are not down during the pull.
   */
  readonly pullsMissing?: boolean | undefined;
}

export interface ImagePlan {
  readonly pulls: readonly string[];
  readonly builds: readonly ServiceBuild[];
}

/**
 * Decides which images to pull and to build. `hosts` are the reachable Docker daemons. Any image that is still missing
 * afterwards is pulled by the nodes.
 */
export async function planImages(
  cli: Cli,
  hosts: readonly DockerHost[],
  deployment: ComposeDeployment,
  flags: ImageFlags,
): Promise<ImagePlan> {
  const { target, project, services, converted, images } = deployment;
  const servicesToBuild: string[] = [];
  const policyOf = (service: string) =>
    flags.pull === undefined || flags.pull === "policy" ? serviceSpec(project, service).pull_policy : flags.pull;
  const keepsTags = services.some((one) => policyOf(one) === "always") && (await isInFork(cli, target.namespace));
  if (keepsTags && flags.pull === "always") throw movedTagError(target.namespace, "--pull always", newVersionAdvice);
  for (const service of services) {
    const build = converted.builds.find((candidate) => candidate.service === service);
    if (
      build &&
      (flags.build ??
        ((policyOf(service) === "build" && !target.definition.saved) ||
          (await isBuiltImageMissing(cli, hosts, deployment, build))))
    )
      servicesToBuild.push(service);
  }
  const builds = withBaseBuilds(converted.builds, servicesToBuild);
  const builtEarlier = converted.builds.filter(({ service }) => images[service] !== undefined);
  const pulls: string[] = [];
  for (const service of services) {
    const spec = serviceSpec(project, service);
    const image = imageOf({ project }, service, spec);
    const buildsImage = (build: ServiceBuild) => shortImageName(build.image) === shortImageName(image);
    if (builds.some(buildsImage)) continue;
    const isAlwaysPulled = policyOf(service) === "always" && spec.image !== undefined && !keepsTags;
    if (isAlwaysPulled && (hosts.length > 0 || flags.pull === "always")) pulls.push(image);
    else if (builtEarlier.some(buildsImage)) continue;
    else if (flags.pull === "never" && (hosts.length === 0 || !(await isOnAllHosts(hosts, image))))
      throw new Error(
        hosts.length === 0
          ? "--pull never needs access to the nodes' Docker. Set pull_policy: never in the Compose file instead"
          : `the image ${image} is not present, and --pull never was given, so nothing was changed`,
      );
    else if (flags.pullsMissing && spec.build === undefined && !(await isOnAllHosts(hosts, image))) pulls.push(image);
    else if (spec.build !== undefined && hosts.length === 0)
      await cli.warn(
        `note: ${image} is not built, because the nodes' images cannot be checked. To build it, use --build`,
      );
  }
  return { pulls, builds };
}

const isOnAllHosts = async (hosts: readonly DockerHost[], image: string) =>
  (await Promise.all(hosts.map((host) => inspectImage(host, image)))).every((found) => found !== undefined);

/**
 * Whether every node confirms that it lacks the image. Returns false if a node cannot be queried, because that node may
 * have the image.
 */
async function isMissingOnAllNodes(cli: Cli, image: string): Promise<boolean> {
  const context = await deployContext(cli);
  const nodes = (await readList(context.api, nodeKind, undefined).catch(ignoreForbiddenOrNotFound)) ?? [];
  const inspect = inspectThroughApi(context);
  for (const { metadata } of nodes) if ((await inspect(metadata.name, image)) !== undefined) return false;
  return nodes.length > 0;
}

async function isBuiltImageMissing(
  cli: Cli,
  hosts: readonly DockerHost[],
  { target, project, images }: ComposeDeployment,
  { service, image }: ServiceBuild,
): Promise<boolean> {
  const built = images[service];
  if (built !== undefined) return isMissingOnAllNodes(cli, built.image);
  if (hosts.length > 0) return !(await isOnAllHosts(hosts, image));
  // The nodes' Docker is unreachable, so guess. If the service sets `image`, assume that the nodes can pull it. If the
  // service has only `build`, treat its image as missing unless that image is already deployed.
  if (project.services[service]?.image) return false;
  return (await readBuildHistory((await cli.session()).api, target)).deployedImage(service) !== image;
}

/** Pulls and builds the planned images, and returns the deployment with the new images. */
export async function prepareImages(
  cli: Cli,
  deployment: ComposeDeployment,
  { pulls, builds }: ImagePlan,
  flags: ImageFlags,
): Promise<ComposeDeployment> {
  if (pulls.length > 0) {
    const hosts = await nodeDockerHosts(cli, [], { warnsOfOtherNodes: false });
    if (hosts[0]?.isLocal && (await readList((await cli.session()).api, nodeKind, undefined)).length > 1)
      await showNotices(
        cli,
        warningOf`PulledOnOneNode: only this node pulls. For the other nodes, run: wherry compose pull --to USER@HOST`,
      );
    const onlyMissing = await isInFork(cli, deployment.target.namespace);
    const failed = await pullImages(cli, hosts, pulls, { isQuiet: flags.quietPull === true, onlyMissing });
    if (failed.length > 0) throw new Error(`nothing was changed, because ${failed.join(", ")} cannot be pulled`);
  }
  const buildsReplacedByPull = deployment.converted.builds.filter(({ image }) => pulls.includes(image));
  // Record that these services have no built image any more, so that they use the pulled tag.
  if (buildsReplacedByPull.length > 0)
    await recordBuilds((await cli.session()).api, deployment.target, buildsReplacedByPull, {});
  const buildLog = builds.length > 0 ? await buildAndRecord(cli, deployment, builds, flags) : undefined;
  return builds.length + buildsReplacedByPull.length > 0
    ? { ...(await reloadServices(cli, deployment)), buildLog }
    : deployment;
}
