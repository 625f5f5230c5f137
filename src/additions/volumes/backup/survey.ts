/**
 * The pre-backup check ("survey"): asks each node whether it can run the backup, and which of its images are not
 * available from a registry.
 */

import { abortAfter, sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { Destination } from "../../backup/destination.ts";
import type { VolumeCluster } from "../cluster.ts";
import { type Survey, surveyOperation } from "./operations.ts";
import { writeSmallFile } from "./repository.ts";

export interface SurveyOptions extends VolumeCluster {
  readonly random: Random;
  readonly destination: Destination;
  readonly signal: AbortSignal;
  /** How long to wait for a node that is unreachable or still starting (default: 0). */
  readonly nodeWaitMs?: number;
}

/** The reason why a node cannot back up anything. */
export interface Obstacle {
  readonly problem: string;
  /** True if the node lacks restic or cannot access the destination. */
  readonly needsSetup: boolean;
}

export interface SurveyedNode {
  readonly name: string;
  /** The node's response, if it responded. */
  readonly found?: Survey | undefined;
  readonly obstacle?: Obstacle | undefined;
  /** Why the node's images are unknown. */
  readonly imageProblem?: string | undefined;
}

/** The timeout for a node's response. Without it, a hung file system would also block the backup of the API objects. */
const surveyTimeoutMs = 60_000;

export async function surveyNode(options: SurveyOptions, name: string, images: string[]): Promise<SurveyedNode> {
  const { clock, signal, nodeWaitMs = 0 } = options;
  for (const deadlineMs = clock.monotonicMs() + nodeWaitMs; ; await sleep(clock, 5000, signal)) {
    const withImages = await requestSurvey(options, name, images);
    // Return on success, or if the node needs setup. Other failures may be temporary.
    if (withImages.obstacle?.needsSetup !== false) return withImages;
    // Retry without images. On a node with an older Wherry release, one bad image fails the whole request, which must
    // not prevent the volumes from being saved.
    const withoutImages = images.length === 0 ? withImages : await requestSurvey(options, name, []);
    if (withoutImages.obstacle?.needsSetup === false && clock.monotonicMs() < deadlineMs) continue;
    const retried = withoutImages.found === undefined ? withImages : await requestSurvey(options, name, images);
    return retried.found === undefined ? { ...withoutImages, imageProblem: withImages.obstacle.problem } : retried;
  }
}

/**
 * Checks that each node can see the destination directory, and returns the problems by node name. The nodes look for a
 * temporary probe file, because the backup's archive is written only after this check.
 */
export async function checkSharedDirectory(options: SurveyOptions, nodes: readonly string[], directory: string) {
  const { destination, random } = options;
  const obstacles = new Map<string, Obstacle>();
  if (!directory.startsWith("/") || nodes.length === 0) return obstacles;
  const probe = `.wherry-probe-${Buffer.from(random.bytes(8)).toString("hex")}`;
  await writeSmallFile(destination, probe, Buffer.alloc(0));
  try {
    const surveys = await Promise.all(nodes.map((node) => requestSurvey(options, node, [], `${directory}/${probe}`)));
    for (const { name, found, obstacle } of surveys) {
      if (found?.hasFile === false)
        obstacles.set(name, { problem: describeUnshared(name, directory), needsSetup: true });
      else if (obstacle !== undefined) obstacles.set(name, obstacle);
    }
    return obstacles;
  } finally {
    await destination.remove(probe);
  }
}

export function describeUnshared(node: string, directory: string): string {
  const advice = "mount the same share at that path on every node, or back up to an S3 bucket";
  return `node ${node} does not see the directory ${directory} that has the archive: ${advice}`;
}

async function requestSurvey(
  options: SurveyOptions,
  name: string,
  images: string[],
  file?: string,
): Promise<SurveyedNode> {
  const { caller, clock, signal } = options;
  const timeout = abortAfter(clock, surveyTimeoutMs);
  try {
    const callOptions = { signal: AbortSignal.any([signal, timeout.signal]) };
    const found = await caller.call(name, surveyOperation, { images, file }, callOptions);
    if (found.resticProblem === undefined) return { name, found };
    return { name, found, obstacle: { problem: `on node ${name}, ${found.resticProblem}`, needsSetup: true } };
  } catch (error) {
    signal.throwIfAborted();
    const problem = timeout.signal.aborted
      ? `node ${name} did not respond within ${surveyTimeoutMs / 1000}s`
      : describeError(error);
    // An older Wherry release does not have this API route.
    const needsSetup = error instanceof StatusError && (error.code === 501 || error.code === 404);
    return { name, obstacle: { problem, needsSetup } };
  } finally {
    timeout.cancel();
  }
}
