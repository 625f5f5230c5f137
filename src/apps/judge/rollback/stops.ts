/**
 * Detects whether a user stopped a Compose project after a deploy started, so that a retry or an automatic
 * rollback does not restart the project.
 */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { observeObjects } from "../../check/observe/observe.ts";
import type { Bundle } from "../../model/bundle.ts";
import { refOf } from "../../model/objects/manifest.ts";
import { isComposeWorkloadKind } from "../../model/objects/workloads.ts";
import { stopRecordOf } from "../../model/record/last_images.ts";

export class StoppedError extends Error {
  override readonly name = "StoppedError";
}

/** Returns one ID per stopped service. The ID changes if the service is started and stopped again. */
export async function listStopIds(api: RestClient, { project, manifests }: Bundle): Promise<string[]> {
  if (project === undefined) return [];
  const workloads = await observeObjects(api, manifests.filter(({ kind }) => isComposeWorkloadKind(kind)).map(refOf));
  return workloads.flatMap(({ object }) => {
    const stopInfo = stopRecordOf(object);
    return stopInfo === undefined ? [] : `${object.metadata?.uid}/${stopInfo.generation}`;
  });
}

/** Throws StoppedError if a service has been newly stopped. `knownStopIds` is an earlier result of `listStopIds`. */
export async function requireNoNewStop(
  api: RestClient,
  bundle: Bundle,
  knownStopIds: readonly string[],
): Promise<void> {
  if ((await listStopIds(api, bundle)).some((stop) => !knownStopIds.includes(stop)))
    throw new StoppedError("a service was stopped");
}
