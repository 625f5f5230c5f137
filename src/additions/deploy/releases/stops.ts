/**
 * Detects whether a user stopped a Compose project after a deploy started, so that a retry or an automatic
 * rollback does not restart the project.
 */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { Bundle } from "../bundle.ts";
import { recordedImages } from "../execute/pinned_images.ts";
import { refOf } from "../manifest.ts";
import { observeObjects } from "../record/observe.ts";
import { isWorkload } from "../record/workloads.ts";

export class StoppedError extends Error {
  override readonly name = "StoppedError";
}

/** Returns one ID per stopped service. The ID changes if the service is started and stopped again. */
export async function stopsOf(api: RestClient, { project, manifests }: Bundle): Promise<string[]> {
  if (project === undefined) return [];
  const workloads = await observeObjects(api, manifests.filter(({ kind }) => isWorkload(kind)).map(refOf));
  return workloads.flatMap(({ object }) => {
    const stopInfo = recordedImages(object);
    return stopInfo === undefined ? [] : `${object.metadata?.uid}/${stopInfo.generation}`;
  });
}

/** Throws StoppedError if a service has been newly stopped. `knownStopIds` is an earlier result of `listStopIds`. */
export async function requireNoNewStop(api: RestClient, bundle: Bundle, knownStops: readonly string[]): Promise<void> {
  if ((await stopsOf(api, bundle)).some((stop) => !knownStops.includes(stop)))
    throw new StoppedError("a service was stopped");
}
