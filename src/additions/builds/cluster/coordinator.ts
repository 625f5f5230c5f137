/**
 * The server's part of a build: chooses a node, relays the build's events, and makes the image available to every node.
 */
import type { Client } from "../../../client/client.ts";
import { describeError } from "../../../env/log.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { callAll } from "../../rpc/call_all.ts";
import type { NodeRpcClient } from "../../rpc/operation.ts";
import { isBuildOf } from "../image_name.ts";
import { type BuildJob, copyImage, prepareBuild, removeImages, runBuild } from "../operations.ts";
import { type BuildEvent, BuildFailed, type BuildOutcome, type BuiltImage, buildFailedError } from "../protocol.ts";
import { deniedAddresses } from "./denied_addresses.ts";
import { egressPolicyOf } from "./egress.ts";
import { architectureOf, type Candidate, chooseNode, isReady } from "./placement.ts";
import { readRegistryLogins } from "./registry_logins.ts";
import { type ImageRepository, pruneImages, recordFailedBuildImage, recordImage } from "./retention.ts";

export interface CoordinatorOptions {
  /** A client with the server's own permissions. */
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly nodeName: string;
  /** The pod and Service CIDRs. */
  readonly networks: readonly string[];
  readonly clusterDns: string;
  /** The names of all servers, including this one. */
  serverNames(): readonly string[];
  apiAddresses(): readonly string[];
}

export interface BuildRun {
  readonly job: Omit<BuildJob, "deniedAddresses" | "egress" | "registryLogins">;
  readonly signal: AbortSignal;
  send(event: BuildEvent): void;
}

const prepareTimeoutMs = 5000;
const copyTimeoutMs = 30 * 60_000;
const removeTimeoutMs = 30_000;

/** Runs the build. Never throws: a failure is returned in the outcome. */
export async function coordinateBuild(options: CoordinatorOptions, run: BuildRun): Promise<BuildOutcome> {
  const { namespace, spec } = run.job;
  let storedImage = "";
  try {
    const { items: nodes } = await options.client.listAll(nodeKind);
    const ownNode = nodes.find(({ metadata }) => metadata.name === options.nodeName);
    const node = chooseNode(await prepareNodes(options, run, nodes), ownNode && architectureOf(ownNode));
    const built = await buildOnNode(options, run, node.metadata.name, nodes, (image) => {
      storedImage = image;
    });
    await copyToServers(options, run, built.image, node, nodes);
    await recordImage(options.client, { namespace, name: spec.name, image: built.image }).catch((error: unknown) =>
      run.send({ type: "warning", message: `cannot record the image for later removal: ${describeError(error)}` }),
    );
    return { built };
  } catch (error) {
    if (isBuildOf(storedImage, namespace, spec.name))
      // Ignore an error here, because the build's own failure is the one to report.
      await recordFailedBuildImage(options.client, { namespace, name: spec.name, image: storedImage }).catch(
        () => undefined,
      );
    const buildError = error instanceof BuildFailed ? error : buildFailedError("BuilderFailed", describeError(error));
    return { failure: buildError.failure };
  }
}

const namesOf = (nodes: readonly Observed<Node>[]) => nodes.map(({ metadata }) => metadata.name);

/**
 * Asks each ready node for its build capacity. The request also makes the node cancel any earlier builds that this
 * build supersedes.
 */
async function prepareNodes(
  { nodeRpc }: CoordinatorOptions,
  { job, signal }: BuildRun,
  nodes: readonly Observed<Node>[],
): Promise<Candidate[]> {
  const request = { namespace: job.namespace, key: job.spec.key };
  const limits = { timeoutMs: prepareTimeoutMs, signal };
  const responses = await Array.fromAsync(
    callAll(nodeRpc, namesOf(nodes.filter(isReady)), prepareBuild, request, limits),
  );
  return nodes.map((node) => {
    const response = responses.find(({ nodeName }) => nodeName === node.metadata.name);
    if (response?.ok) return { node, status: response.result };
    const problem = response === undefined ? "it is not ready" : describeError(response.error);
    return { node, status: { problem, builds: 0, freeMemoryBytes: 0 } };
  });
}

async function buildOnNode(
  { client, nodeRpc, networks, clusterDns, apiAddresses }: CoordinatorOptions,
  { job, signal, send }: BuildRun,
  node: string,
  nodes: readonly Observed<Node>[],
  onStoring: (image: string) => void,
): Promise<BuiltImage> {
  const { items: services } = await client.listAll(serviceKind);
  const denied = deniedAddresses({ networks, apiAddresses: apiAddresses(), nodes, services });
  const { items: policies } = await client.listAll(networkPolicyKind, { namespace: job.namespace });
  const { items: namespaces } = await client.listAll(namespaceKind);
  const namespaceLabels = new Map(namespaces.map(({ metadata }) => [metadata.name, metadata.labels ?? {}]));
  const egress = egressPolicyOf(policies, clusterDns, namespaceLabels);
  const registryLogins = await readRegistryLogins(client, job.namespace, job.spec);
  const outcome = await nodeRpc
    .call(
      node,
      runBuild,
      { ...job, deniedAddresses: denied, egress, registryLogins },
      {
        signal,
        onProgress(progress) {
          if (progress.type === "queued") send({ type: "placed", node, ahead: progress.ahead });
          else if (progress.type === "storing") onStoring(progress.image);
          else send(progress.type === "upload" ? { type: "upload", node, id: job.id } : progress);
        },
      },
    )
    .catch((error: unknown) => {
      if (!(error instanceof StatusError && error.code === 503)) throw error;
      const message = `the node ${node} stopped or became unreachable during the build. Build again (${error.message})`;
      throw buildFailedError("NodeLost", message);
    });
  if ("failure" in outcome) throw new BuildFailed(outcome.failure);
  if (isBuildOf(outcome.built.image, job.namespace, job.spec.name)) return outcome.built;
  throw buildFailedError("BuilderFailed", `the node ${node} returned an invalid image name`);
}

/** Copies the image to the servers, because nodes fetch missing images from the servers. */
async function copyToServers(
  { nodeRpc, serverNames }: CoordinatorOptions,
  { signal, send }: BuildRun,
  image: string,
  source: Observed<Node>,
  nodes: readonly Observed<Node>[],
): Promise<void> {
  const sourceName = source.metadata.name;
  const servers = nodes.filter(
    (node) => serverNames().includes(node.metadata.name) && architectureOf(node) === architectureOf(source),
  );
  const targets = namesOf(servers.filter(isReady)).filter((name) => name !== sourceName);
  let isOnServer = serverNames().includes(sourceName);
  for await (const response of callAll(
    nodeRpc,
    targets,
    copyImage,
    { image, from: sourceName },
    { timeoutMs: copyTimeoutMs, signal },
  )) {
    if (response.ok) isOnServer = true;
    else
      send({
        type: "warning",
        message: `cannot copy the image to ${response.nodeName}: ${describeError(response.error)}`,
      });
  }
  if (isOnServer) return;
  if (servers.length > 0)
    throw buildFailedError(
      "NodeLost",
      `no server could copy the image from ${sourceName}, so other nodes cannot run it. Build again`,
    );
  send({
    type: "warning",
    message: `only ${sourceName} can run the image, because no server runs pods of its architecture`,
  });
}

/**
 * Removes the old, unused images of one repository. Do not make a client wait for this, because it may list all
 * workloads.
 */
export async function removeOldImages(
  { client, nodeRpc }: CoordinatorOptions,
  repository: ImageRepository,
): Promise<void> {
  /**
   * Removes the images from the nodes, except images whose ID is in `keptIds`. Returns the images that are now gone
   * from every node.
   */
  const remove = async (images: readonly string[], keptIds: readonly string[]) => {
    const { items: nodes } = await client.listAll(nodeKind);
    const calls = callAll(
      nodeRpc,
      namesOf(nodes.filter(isReady)),
      removeImages,
      { images, keptIds },
      { timeoutMs: removeTimeoutMs },
    );
    const results = (await Array.fromAsync(calls)).flatMap((response) => (response.ok ? [response.result] : []));
    // If a node did not respond, report no image as removed, so that the removal is retried after the next build.
    if (results.length < nodes.length) return [];
    return images.filter((name) => !results.some(({ inUse }) => inUse.includes(name)));
  };
  await pruneImages({ client, remove }, repository);
}
