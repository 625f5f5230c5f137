/**
 * The server's part of a build: chooses a node, relays the build's events, and makes the image available to every node.
 */
import { createHmac } from "node:crypto";
import type { Client } from "../../../client/client.ts";
import { callAll } from "../../../cluster/rpc/call_all.ts";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import type { Clock } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import { builtImagePrefix, isBuildOf } from "../image_name.ts";
import { baseImagesToCopy } from "../node/base_images.ts";
import {
  type BuilderJob,
  type BuildJob,
  checkImage,
  copyImage,
  type NodeBuild,
  prepareBuild,
  runBuild,
  startBuilderEarly,
} from "../operations.ts";
import {
  type BuildEvent,
  BuildFailed,
  type BuildOutcome,
  type BuiltImage,
  buildFailedError,
  type ImageQuery,
} from "../protocol.ts";
import { deniedAddresses, deniedIpv6Addresses } from "./denied_addresses.ts";
import { egressPolicyOf } from "./egress.ts";
import {
  builtImageOf,
  type FinishedBuild,
  findByInputs,
  findEquivalent,
  type ImageList,
  readImageList,
  updateImageList,
  withBuild,
  withUnusedImage,
} from "./image_list.ts";
import { architectureOf, type Candidate, chooseNode } from "./placement.ts";
import { readRegistryLogins } from "./registry_logins.ts";

export interface CoordinatorOptions {
  /** A client with the server's own permissions. */
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  /** Lets an agent download images from this server while `work` runs. */
  readonly imageGrants: { during<T>(nodeName: string, images: readonly string[], work: () => Promise<T>): Promise<T> };
  readonly nodeName: string;
  readonly clock: Clock;
  /** Signs the digests of inputs. */
  readonly signingKey: Uint8Array;
  /** The pod and Service CIDRs. */
  readonly networks: readonly string[];
  readonly clusterDns: string;
  /** The names of all servers, including this one. */
  serverNames(): readonly string[];
  apiAddresses(): readonly string[];
}

export interface BuildRun {
  readonly job: Omit<BuildJob, "deniedAddresses" | "egress" | "registryLogins" | "oldestBuildAtMs">;
  readonly signal: AbortSignal;
  send(event: BuildEvent): void;
}

const prepareTimeoutMs = 5000;
const copyTimeoutMs = 30 * 60_000;

/** Runs the build. Never throws: a failure is returned in the outcome. */
export async function coordinateBuild(options: CoordinatorOptions, run: BuildRun): Promise<BuildOutcome> {
  const { client } = options;
  const { namespace, spec } = run.job;
  const { name, noCache = false } = spec;
  const startedAtMs = options.clock.now();
  let storedImage = "";
  try {
    const [{ items: nodes }, list] = await Promise.all([client.listAll(nodeKind), readImageList(client, namespace)]);
    const candidates = await prepareNodes(options, { namespace, key: spec.key }, nodes, run.signal);
    const node = chooseNode(candidates, ownArchitecture(options, nodes), lastNodeOf(list, name));
    const builtBases = baseImagesToCopy(spec, namespace).filter((image) => image.startsWith(builtImagePrefix));
    const nodeBuild = await options.imageGrants.during(node.metadata.name, builtBases, () =>
      buildOnNode(options, run, node.metadata.name, nodes, list, (image) => {
        storedImage = image;
      }),
    );
    const inputs = nodeBuild.inputs && signed(options, namespace, nodeBuild.inputs);
    const build = {
      name,
      noCache,
      built: nodeBuild.built,
      inputs,
      bases: nodeBuild.bases,
      node: node.metadata.name,
      startedAtMs,
    };
    const earlier = await findEarlierImage(options, run, build, nodes);
    if (earlier === undefined) await handToServer(options, run, nodeBuild, node, nodes);
    const built = earlier ?? nodeBuild.built;
    await updateImageList(client, namespace, (current) => withBuild(current, build, built)).catch((error: unknown) =>
      run.send({ type: "warning", message: `cannot record the image for reuse and removal: ${describeError(error)}` }),
    );
    return { built };
  } catch (error) {
    // Even an empty list is written, so that the cache is deleted with the namespace. An error is ignored, because the
    // build's own failure is the one to report.
    await updateImageList(client, namespace, (current) =>
      isBuildOf(storedImage, namespace, name) ? withUnusedImage(current, name, storedImage) : current,
    ).catch(() => undefined);
    const buildError = error instanceof BuildFailed ? error : buildFailedError("BuilderFailed", describeError(error));
    return { failure: buildError.failure };
  }
}

/**
 * Starts a builder for the next build of `name`, if that build would go to the node that has its cache. Returns when
 * the builder has been taken or removed. The caller must have checked that its user may build in the namespace.
 */
export async function expectBuild(
  options: CoordinatorOptions,
  namespace: string,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const { client, nodeRpc } = options;
  const [{ items: nodes }, list] = await Promise.all([client.listAll(nodeKind), readImageList(client, namespace)]);
  const lastNode = lastNodeOf(list, name);
  if (lastNode === undefined) return;
  const { metadata } = await client.get(namespaceKind, { name: namespace });
  const candidates = await prepareNodes(options, { namespace }, nodes, signal);
  const node = chooseNode(candidates, ownArchitecture(options, nodes), lastNode);
  if (node.metadata.name !== lastNode || metadata.deletionTimestamp !== undefined) return;
  const job = { namespaceUid: metadata.uid, ...(await networkRulesOf(options, namespace, nodes)) };
  await nodeRpc.call(lastNode, startBuilderEarly, job, { signal });
}

const lastNodeOf = (list: ImageList, name: string) => list.findLast((one) => one.name === name)?.node;

function ownArchitecture({ nodeName }: CoordinatorOptions, nodes: readonly Observed<Node>[]): string | undefined {
  const ownNode = nodes.find(({ metadata }) => metadata.name === nodeName);
  return ownNode && architectureOf(ownNode);
}

/** Returns the image that was built from these inputs, if the nodes still have it. */
export async function findImage(options: CoordinatorOptions, namespace: string, { name, inputs, running }: ImageQuery) {
  const list = await readImageList(options.client, namespace);
  const built = builtImageOf(findByInputs(list, name, signed(options, namespace, inputs), running));
  if (built === undefined) return undefined;
  return (await isAvailable(options, built, (await options.client.listAll(nodeKind)).items)) ? built : undefined;
}

const signed = ({ signingKey }: CoordinatorOptions, namespace: string, inputs: string) =>
  createHmac("sha256", signingKey).update(`inputs of ${namespace}: ${inputs}`).digest("hex").slice(0, 32);

/**
 * Without its cache, a build produces another image from the same inputs, which would restart the service. Returns the
 * earlier image in that case.
 */
async function findEarlierImage(
  options: CoordinatorOptions,
  { job, send }: BuildRun,
  build: FinishedBuild,
  nodes: readonly Observed<Node>[],
): Promise<BuiltImage | undefined> {
  const list = await readImageList(options.client, job.namespace).catch(() => []);
  const earlier = builtImageOf(findEquivalent(list, build));
  if (earlier === undefined || earlier.image === build.built.image) return undefined;
  if (!(await isAvailable(options, earlier, nodes))) return undefined;
  send({ type: "log", text: "The files and base images are unchanged, so the earlier image is used\n" });
  return earlier;
}

/** Whether a node from which others can fetch the image has it. If none of them responds, the list is believed. */
async function isAvailable(
  { nodeRpc, serverNames }: CoordinatorOptions,
  { image, architecture }: BuiltImage,
  nodes: readonly Observed<Node>[],
): Promise<boolean> {
  const servers = nodes.filter(
    (node) => serverNames().includes(node.metadata.name) && architectureOf(node) === architecture,
  );
  const names = namesOf(servers.length > 0 ? servers : nodes);
  let hasResponse = false;
  for await (const response of callAll(nodeRpc, names, checkImage, { image }, { timeoutMs: prepareTimeoutMs })) {
    if (response.ok && response.result.isPresent) return true;
    hasResponse ||= response.ok;
  }
  return !hasResponse;
}

const namesOf = (nodes: readonly Observed<Node>[]) => nodes.map(({ metadata }) => metadata.name);

/**
 * Asks each ready node for its build capacity. The request also makes the node cancel any earlier builds that this
 * build supersedes.
 */
async function prepareNodes(
  { nodeRpc }: CoordinatorOptions,
  request: { readonly namespace: string; readonly key?: string | undefined },
  nodes: readonly Observed<Node>[],
  signal: AbortSignal,
): Promise<Candidate[]> {
  const limits = { timeoutMs: prepareTimeoutMs, signal };
  const responses = await Array.fromAsync(
    callAll(nodeRpc, namesOf(nodes.filter(isNodeReady)), prepareBuild, request, limits),
  );
  return nodes.map((node) => {
    const response = responses.find(({ nodeName }) => nodeName === node.metadata.name);
    if (response?.ok) return { node, status: response.result };
    const problem = response === undefined ? "it is not ready" : describeError(response.error);
    return { node, status: { problem, builds: 0, freeMemoryBytes: 0 } };
  });
}

async function networkRulesOf(
  { client, networks, clusterDns, apiAddresses }: CoordinatorOptions,
  namespace: string,
  nodes: readonly Observed<Node>[],
): Promise<Omit<BuilderJob, "namespaceUid">> {
  const { items: services } = await client.listAll(serviceKind);
  const { items: policies } = await client.listAll(networkPolicyKind, { namespace });
  const { items: namespaces } = await client.listAll(namespaceKind);
  const namespaceLabels = new Map(namespaces.map(({ metadata }) => [metadata.name, metadata.labels ?? {}]));
  return {
    deniedAddresses: deniedAddresses({ networks, apiAddresses: apiAddresses(), nodes, services }),
    deniedIpv6Addresses: deniedIpv6Addresses(nodes),
    egress: egressPolicyOf(policies, clusterDns, namespaceLabels),
  };
}

async function buildOnNode(
  options: CoordinatorOptions,
  { job, signal, send }: BuildRun,
  node: string,
  nodes: readonly Observed<Node>[],
  list: ImageList,
  onStoring: (image: string) => void,
): Promise<NodeBuild> {
  const { client, nodeRpc } = options;
  const networkRules = await networkRulesOf(options, job.namespace, nodes);
  const registryLogins = await readRegistryLogins(client, job.namespace, job.spec);
  const oldestBuildAtMs = list.length === 0 ? undefined : Math.min(...list.map(({ builtAtMs = 0 }) => builtAtMs));
  const outcome = await nodeRpc
    .call(
      node,
      runBuild,
      { ...job, ...networkRules, registryLogins, oldestBuildAtMs },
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
  if (isBuildOf(outcome.built.image, job.namespace, job.spec.name)) return outcome;
  throw buildFailedError("BuilderFailed", `the node ${node} returned an invalid image name`);
}

/** Gives an agent's image to one server, because nodes fetch only from servers. The leader copies it to the others. */
async function handToServer(
  { nodeRpc, serverNames }: CoordinatorOptions,
  { signal, send }: BuildRun,
  { built: { image }, layers }: NodeBuild,
  source: Observed<Node>,
  nodes: readonly Observed<Node>[],
): Promise<void> {
  const sourceName = source.metadata.name;
  if (serverNames().includes(sourceName)) return;
  const servers = nodes.filter(
    (node) => serverNames().includes(node.metadata.name) && architectureOf(node) === architectureOf(source),
  );
  for (const server of namesOf(servers.filter(isNodeReady)))
    try {
      await nodeRpc.call(server, copyImage, { image, from: sourceName, layers }, { timeoutMs: copyTimeoutMs, signal });
      return;
    } catch (error) {
      send({ type: "warning", message: `cannot copy the image to ${server}: ${describeError(error)}` });
    }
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
