/**
 * Builds the images of a project whose files were uploaded to the server. A service's image is reused while its build
 * inputs are unchanged, so editing a variable needs no build.
 */

import { sha256 } from "@noble/hashes/sha2.js";
import { sleep } from "../../../env/clock.ts";
import type { BuiltImages } from "../../compose/context.ts";
import { type BuildServicesOptions, buildServices, ServiceBuildFailed } from "../builds/build_services.ts";
import type { PreparedBuild } from "../builds/prepare.ts";
import { type DeployContext, DeployError } from "../context.ts";
import { placeholderImage } from "../read/project_relative_paths.ts";
import { containersOf, isTopLevelWorkload } from "../record/workloads.ts";
import { listWorkloads } from "../releases/pods.ts";
import type { ApplyEvent, SavedBuild } from "./protocol.ts";

export type UploadedProject = Pick<BuildServicesOptions, "bundle" | "builds" | "files">;

export interface BuildPlan {
  readonly project: UploadedProject;
  /** The image of each service. A service that must be built has a placeholder. */
  readonly images: BuiltImages;
  readonly servicesToBuild: readonly string[];
  readonly reused: readonly SavedBuild[];
}

/** The limits on streamed build output. They are needed because the server keeps all streamed events in memory. */
const [maxStreamedLength, failureTailLength] = [200_000, 10_000];

const emptyImageMetadata = { architecture: "", sizeBytes: 0, ports: [], volumes: [] };

/** Decides which services need a build, without building. Throws DeployError if a build's files are invalid. */
export async function planBuilds(
  context: DeployContext,
  project: UploadedProject,
  earlierBuilds: readonly SavedBuild[],
  rebuildsAll: boolean,
): Promise<BuildPlan> {
  const reusable = rebuildsAll ? [] : await buildsStillInUse(context, project.bundle.namespace, earlierBuilds);
  const reused: SavedBuild[] = [];
  const withCache: BuildServicesOptions["withCache"] = async (build) => {
    // Yield to the event loop explicitly. Hashing in-memory files does no I/O, so it would otherwise block the server.
    await sleep(context.clock, 0);
    const fingerprint = await fingerprintOf(build);
    const match = reusable.find((one) => one.fingerprint === fingerprint);
    if (match !== undefined) reused.push(match);
    // If the service needs a build, return a placeholder image. Its tag is the fingerprint, so that any change to a
    // build input also changes the digest of the deploy preview.
    return match?.built ?? { ...emptyImageMetadata, image: `${placeholderImage}:${fingerprint.slice(0, 12)}` };
  };
  const planned = await buildServices(context, { ...project, withCache }).catch((error: unknown) => {
    throw error instanceof ServiceBuildFailed ? new DeployError(error.message) : error;
  });
  const pending = Object.entries(planned.images).filter(([, { image }]) => image.startsWith(placeholderImage));
  // Drop the metadata of the placeholder images, and keep only their names. An image's ports and volumes are unknown
  // until it is built, and empty lists would wrongly state that it has none.
  const placeholders = Object.fromEntries(pending.map(([service, { image }]) => [service, { image }]));
  return {
    project,
    reused,
    images: { ...planned.images, ...placeholders },
    servicesToBuild: Object.keys(placeholders),
  };
}

async function fingerprintOf({ spec, context }: PreparedBuild): Promise<string> {
  const hash = sha256.create().update(Buffer.from(JSON.stringify(spec)));
  for await (const chunk of context.archive()) hash.update(chunk);
  return hash.digest().toHex();
}

/** Returns the builds whose images are still used by a workload. Any other image may have been garbage-collected. */
async function buildsStillInUse({ api }: DeployContext, namespace: string, builds: readonly SavedBuild[]) {
  if (builds.length === 0) return [];
  const { objects } = await listWorkloads(api, namespace);
  const containers = objects.filter(isTopLevelWorkload).flatMap(({ object }) => containersOf(object));
  return builds.filter(({ built }) => containers.some(({ image }) => image === built.image));
}

/** Runs the planned builds, and streams their log. Throws as `buildServices` does. */
export async function runBuilds(context: DeployContext, plan: BuildPlan, send: (event: ApplyEvent) => void) {
  const builds = [...plan.reused];
  let streamedLength = 0;
  const sendLog = (text: string) => {
    if (streamedLength > maxStreamedLength) return;
    streamedLength += text.length;
    const isTruncated = streamedLength > maxStreamedLength;
    send({ type: "build", text: isTruncated ? "The log is too long to follow. The release stores its end.\n" : text });
  };
  try {
    const result = await buildServices(context, {
      ...plan.project,
      onEvent: (event) => {
        if (event.type === "log") sendLog(event.text);
        if (event.type === "warning") send({ type: "note", text: event.message });
        // "placed" means that the build was assigned to a node. `ahead` counts the builds before it in that node's
        // queue.
        if (event.type === "placed" && event.ahead > 0) sendLog(`Waiting for other builds on ${event.node}\n`);
      },
      withCache: async (build, run) => {
        const fingerprint = await fingerprintOf(build);
        const match = builds.find((one) => one.fingerprint === fingerprint);
        if (match !== undefined) return match.built;
        const built = await run();
        builds.push({ fingerprint, built });
        return built;
      },
    });
    return { ...result, builds };
  } catch (error) {
    if (error instanceof ServiceBuildFailed && streamedLength > maxStreamedLength)
      send({ type: "build", text: error.log.slice(-failureTailLength) });
    throw error;
  }
}
