/**
 * Builds the images of a project whose files were uploaded to the server. A service's image is reused while its build
 * inputs are unchanged, so editing a variable needs no build.
 */

import { builtImagesIn } from "../../builds/image_name.ts";
import type { BuiltImages } from "../../compose/service/context.ts";
import { type BuildServicesOptions, buildServices, ServiceBuildFailed } from "../../load/builds/build_services.ts";
import { placeholderImage } from "../../load/read/project_relative_paths.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import { containersOf, isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { listWorkloads } from "../../model/releases/pods.ts";
import type { ApplyEvent } from "../protocol/protocol.ts";

export type UploadedProject = Pick<BuildServicesOptions, "bundle" | "builds" | "files" | "selection" | "pull">;

export interface BuildPlan {
  readonly project: UploadedProject & Pick<BuildServicesOptions, "noCache" | "reuse">;
  /** The image of each service. A service that must be built has a placeholder. */
  readonly images: BuiltImages;
  readonly servicesToBuild: readonly string[];
}

/** The limits on streamed build output. They are needed because the server keeps all streamed events in memory. */
const maxStreamedLength = 200_000;
const failureTailLength = 10_000;

const emptyImageMetadata = { architecture: "", sizeBytes: 0, ports: [], volumes: [] };

/**
 * Decides which services need a build, without building. With `rebuildsAll` or `noCache`, all do. Throws DeployError if
 * a build's files are invalid.
 */
export async function planBuilds(
  context: DeployContext,
  uploaded: UploadedProject,
  rebuildsAll: boolean,
  noCache = false,
): Promise<BuildPlan> {
  const running = await runningImages(context, uploaded.bundle.namespace);
  const project = { ...uploaded, noCache, reuse: rebuildsAll ? undefined : { running } };
  const planned = await buildServices(context, {
    ...project,
    selection: undefined,
    // A preview must stay valid after its build, so that the user can still confirm a hazard that the image reveals.
    reuse: project.reuse && { ...project.reuse, onlyRunning: true },
    // The placeholder's tag is the digest, so that any change to an input also changes the digest of the preview.
    beforeBuild: async (_, inputsDigest) => ({
      ...emptyImageMetadata,
      image: `${placeholderImage}:${(await inputsDigest()).slice(0, 12)}`,
    }),
  }).catch((error: unknown) => {
    throw error instanceof ServiceBuildFailed ? new DeployError(error.message, "BuildFailed") : error;
  });
  const pending = Object.entries(planned.images).filter(([, { image }]) => image.startsWith(placeholderImage));
  // Drop the metadata of the placeholder images, and keep only their names. An image's ports and volumes are unknown
  // until it is built, and empty lists would wrongly state that it has none.
  const placeholders = Object.fromEntries(pending.map(([service, { image }]) => [service, { image }]));
  return {
    project,
    images: { ...planned.images, ...placeholders },
    servicesToBuild: Object.keys(placeholders),
  };
}

async function runningImages({ api }: DeployContext, namespace: string): Promise<string[]> {
  const { objects } = await listWorkloads(api, namespace);
  const containers = objects.filter(isTopLevelWorkload).flatMap(({ object }) => containersOf(object));
  return [...new Set(containers.flatMap(({ image }) => builtImagesIn(String(image))))];
}

/** Runs the planned builds, and streams their log. Throws as `buildServices` does. */
export async function runBuilds(context: DeployContext, plan: BuildPlan, send: (event: ApplyEvent) => void) {
  let streamedLength = 0;
  const sendLog = (text: string) => {
    if (streamedLength > maxStreamedLength) return;
    streamedLength += text.length;
    const isTruncated = streamedLength > maxStreamedLength;
    send({ type: "build", text: isTruncated ? "The log is too long to follow. The release stores its end.\n" : text });
  };
  try {
    return await buildServices(context, {
      ...plan.project,
      onEvent: (event) => {
        if (event.type === "log") sendLog(event.text);
        if (event.type === "warning") send({ type: "note", code: "BuildWarning", text: event.message });
        // "placed" means that the build was assigned to a node. `ahead` counts the builds before it in that node's
        // queue.
        if (event.type === "placed" && event.ahead > 0) sendLog(`Waiting for other builds on ${event.node}\n`);
      },
    });
  } catch (error) {
    if (error instanceof ServiceBuildFailed && streamedLength > maxStreamedLength)
      send({ type: "build", text: error.log.slice(-failureTailLength) });
    throw error;
  }
}
