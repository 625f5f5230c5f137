/**
 * An "image volume" is the Docker volume behind a VOLUME instruction in a Compose service's image. It is unrelated to
 * Kubernetes' `image` volume source. Each image volume is recorded as a PersistentVolume with a claim. See
 * node/image_volumes/DESIGN.md.
 */
import * as z from "zod/mini";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { composeProjectLabel, imageVolumeKey } from "../deploy/compose_label.ts";

export { composeProjectLabel, imageVolumeKey };

export const composeServiceLabel = "app.kubernetes.io/name";
/** A volume annotation with the UID of the pod that last used the volume. */
export const lastPodAnnotation = "compose.wherry.io/last-pod";

/** A volume annotation with the time when a pod last acquired or released it, in milliseconds since the epoch. */
export const lastUsedAnnotation = "compose.wherry.io/last-used";

const ImageVolume = z.object({
  namespace: z.string(),
  project: z.string(),
  service: z.string(),
  /**
   * The ID of the replica that uses the volume, shared by all volumes of that replica. The IDs sort by creation time.
   */
  slot: z.string(),
  /** The mount path in the container. */
  path: z.string(),
  node: z.string(),
  dockerVolume: z.string(),
});
export type ImageVolume = z.infer<typeof ImageVolume>;
export type ComposeService = Pick<ImageVolume, "namespace" | "project" | "service">;

type StringMap = Readonly<Record<string, string>> | null | undefined;

/** Parses the `ImageVolume` annotation of a volume or a claim. Returns undefined if it is absent or invalid. */
export function imageVolumeOf(object: {
  readonly metadata?: { readonly annotations?: StringMap };
}): ImageVolume | undefined {
  return tryParseJsonAs(ImageVolume, object.metadata?.annotations?.[imageVolumeKey]);
}

/** The service that a pod belongs to, or undefined if it is not part of a Compose project. */
export function composeServiceOf(pod: {
  readonly metadata: { readonly namespace?: string | undefined; readonly labels?: StringMap };
}): ComposeService | undefined {
  const { namespace = "", labels } = pod.metadata;
  const project = labels?.[composeProjectLabel];
  const service = labels?.[composeServiceLabel];
  return project === undefined || service === undefined ? undefined : { namespace, project, service };
}

export function isSameService(a: ComposeService | undefined, b: ComposeService): boolean {
  return a?.namespace === b.namespace && a.project === b.project && a.service === b.service;
}

/** Whether the volume belongs to a claim. False once the claim has been deleted. */
export function isClaimed({ metadata, spec, status }: Observed<PersistentVolume>): boolean {
  if (metadata.deletionTimestamp !== undefined || spec.claimRef === undefined) return false;
  return !spec.claimRef.uid || (status.phase !== "Released" && status.phase !== "Failed");
}

/**
 * Whether the volume is left over from an earlier, deleted namespace that had the same name as `namespace`. The new
 * namespace must not get that volume's data.
 *
 * Always false for a volume that has been bound. Such a volume refers to its claim by UID, so no new claim can match it
 * anyway. A volume that was never bound refers to its claim only by name.
 */
export function isFromDeletedNamespace(
  { metadata, spec }: Observed<PersistentVolume>,
  namespace: { readonly metadata: { readonly creationTimestamp: string } },
): boolean {
  return (
    !spec.claimRef?.uid && Date.parse(metadata.creationTimestamp) < Date.parse(namespace.metadata.creationTimestamp)
  );
}

/** Maps the UID of the pod that last used each volume to that volume's replica ID (`slot`). Skips unclaimed volumes. */
export function slotsByPod(volumes: readonly Observed<PersistentVolume>[]): Map<string, string> {
  return new Map(
    volumes.flatMap((volume) => {
      const slot = imageVolumeOf(volume)?.slot;
      const pod = volume.metadata.annotations?.[lastPodAnnotation];
      return slot === undefined || pod === undefined || !isClaimed(volume) ? [] : [[pod, slot] as const];
    }),
  );
}
