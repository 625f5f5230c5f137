/**
 * The preflight check of a backup: asks each node whether it can run the backup, and which images it has.
 */

import { abortAfter, sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import type { Destination } from "../../backup/destination.ts";
import type { VolumeCluster } from "../cluster.ts";
import { writeSmallFile } from "../repository/repository.ts";
import type { UsedImage } from "./images_in_use.ts";
import { type PreflightResult, preflightOperation } from "./operations.ts";

export interface PreflightOptions extends VolumeCluster {
  readonly random: Random;
  readonly destination: Destination;
  readonly signal: AbortSignal;
  /** How long to wait for a node that is unreachable or still starting (default: 0). */
  readonly nodeWaitMs?: number;
}

/** The reason why a node cannot back up anything. */
export interface NodeProblem {
  readonly problem: string;
  /** True if retrying cannot help, because the node lacks restic, cannot access the destination or must be upgraded. */
  readonly needsSetup: boolean;
}

export interface CheckedNode {
  readonly name: string;
  /** The node's response, if it responded. */
  readonly response?: PreflightResult | undefined;
  readonly nodeProblem?: NodeProblem | undefined;
  /** The error, if the node could not report its images. */
  readonly imageProblem?: string | undefined;
}

/** The timeout for a node's response. Without it, a hung file system would also block the backup of the API objects. */
const preflightTimeoutMs = 60_000;

export async function checkNode(
  options: PreflightOptions,
  name: string,
  images: readonly UsedImage[],
): Promise<CheckedNode> {
  const { clock, signal, nodeWaitMs = 0 } = options;
  for (const deadlineMs = clock.monotonicMs() + nodeWaitMs; ; await sleep(clock, 5000, signal)) {
    const resultWithImages = await requestPreflight(options, name, images);
    // Return if the check succeeded, or if the node needs setup, which a retry cannot fix. Other failures are retried.
    if (resultWithImages.nodeProblem?.needsSetup !== false) return resultWithImages;
    // Try again without asking about images, because a node whose Docker hangs can still back up its volumes.
    const resultWithoutImages = images.length === 0 ? resultWithImages : await requestPreflight(options, name, []);
    if (resultWithoutImages.nodeProblem?.needsSetup === false && clock.monotonicMs() < deadlineMs) continue;
    // If the node responds now, the first failure may have been temporary, so request the images once more.
    const retryResult =
      resultWithoutImages.response === undefined ? resultWithImages : await requestPreflight(options, name, images);
    return retryResult.response === undefined
      ? { ...resultWithoutImages, imageProblem: resultWithImages.nodeProblem.problem }
      : retryResult;
  }
}

/**
 * Checks that each node can see the destination directory, and returns the problems by node name. The directory may
 * still be empty, so this function writes a temporary probe file there and asks each node to look for it.
 */
export async function checkSharedDirectory(options: PreflightOptions, nodes: readonly string[], directory: string) {
  const { destination, random } = options;
  const nodeProblems = new Map<string, NodeProblem>();
  if (!directory.startsWith("/") || nodes.length === 0) return nodeProblems;
  const probe = `.wherry-probe-${Buffer.from(random.bytes(8)).toString("hex")}`;
  await writeSmallFile(destination, probe, Buffer.alloc(0));
  try {
    const checkedNodes = await Promise.all(
      nodes.map((node) => requestPreflight(options, node, [], `${directory}/${probe}`)),
    );
    for (const { name, response, nodeProblem } of checkedNodes) {
      if (response?.hasFile === false)
        nodeProblems.set(name, { problem: describeUnsharedDirectory(name, directory), needsSetup: true });
      else if (nodeProblem !== undefined) nodeProblems.set(name, nodeProblem);
    }
    return nodeProblems;
  } finally {
    await destination.remove(probe);
  }
}

export function describeUnsharedDirectory(node: string, directory: string): string {
  const advice = "mount the same share at that path on every node, or back up to an S3 bucket";
  return `node ${node} does not see the directory ${directory} that has the archive: ${advice}`;
}

async function requestPreflight(
  options: PreflightOptions,
  name: string,
  used: readonly UsedImage[],
  file?: string,
): Promise<CheckedNode> {
  const { nodeRpc, clock, signal } = options;
  const timeout = abortAfter(clock, preflightTimeoutMs);
  try {
    const callOptions = { signal: AbortSignal.any([signal, timeout.signal]) };
    const images = used.flatMap((one) => (one.exact ? [] : one.name));
    const exactImages = used.flatMap(({ exact }) => exact ?? []);
    const response = await nodeRpc.call(name, preflightOperation, { images, exactImages, file }, callOptions);
    if (response.resticProblem === undefined) return { name, response };
    return { name, response, nodeProblem: { problem: `on node ${name}, ${response.resticProblem}`, needsSetup: true } };
  } catch (error) {
    signal.throwIfAborted();
    const problem = timeout.signal.aborted
      ? `node ${name} did not respond within ${preflightTimeoutMs / 1000}s`
      : describeError(error);
    return { name, nodeProblem: { problem, needsSetup: false } };
  } finally {
    timeout.cancel();
  }
}
