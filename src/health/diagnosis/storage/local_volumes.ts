import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { backupStatusOf } from "../../../wherry_api/storage/volume_backup.ts";
import { type AppRef, wherryCommand } from "../command_text.ts";
import type { StorageState } from "./storage_state.ts";

export const hostnameLabel = "kubernetes.io/hostname";

/** A PersistentVolume whose data is on the disk of a specific node. */
export interface LocalVolume {
  readonly name: string;
  /** The nodes listed in the volume's node affinity. There is almost always exactly one. */
  readonly nodeNames: readonly string[];
  readonly path: string;
  readonly size: string | undefined;
  /**
   * The PVC that the volume is bound to, or undefined if the volume is not bound. A released volume's claimRef is
   * ignored, because a new PVC with the same name may use another volume.
   */
  readonly claim: { readonly namespace: string; readonly name: string } | undefined;
}

export function localVolumes(volumes: readonly Observed<PersistentVolume>[]): LocalVolume[] {
  return volumes.flatMap(({ metadata, spec, status }) => {
    const path = spec.local?.path ?? spec.hostPath?.path;
    const nodeNamesByTerm = (spec.nodeAffinity?.required?.nodeSelectorTerms ?? []).map(
      ({ matchExpressions = [], matchFields = [] }) =>
        [...matchExpressions, ...matchFields]
          .filter(({ key, operator }) => operator === "In" && (key === hostnameLabel || key === "metadata.name"))
          .flatMap(({ values = [] }) => values),
    );
    // Skip volumes that are not tied to specific nodes. Affinity terms are ORed, so one term without node names could
    // match any node.
    if (path === undefined || nodeNamesByTerm.length === 0 || nodeNamesByTerm.some((names) => names.length === 0))
      return [];
    const { namespace, name } = spec.claimRef ?? {};
    const claim = status.phase === "Bound" && namespace && name ? { namespace, name } : undefined;
    return [{ name: metadata.name, nodeNames: nodeNamesByTerm.flat(), path, size: spec.capacity?.storage, claim }];
  });
}

export type ClaimRef = NonNullable<LocalVolume["claim"]>;

/** The pods that use the claim and have not finished. */
export function podsUsing(pods: readonly Observed<Pod>[], claim: ClaimRef): Observed<Pod>[] {
  return pods.filter(
    (pod) => pod.status.phase !== "Succeeded" && pod.status.phase !== "Failed" && usesVolume(pod, { claim }),
  );
}

/** Returns the Compose project that uses the claim, or else the one that owns it. */
export function appOfClaim(
  { pods = [], claims = [] }: { readonly [Name in "pods" | "claims"]?: StorageState[Name] | undefined },
  claim: ClaimRef,
): AppRef | undefined {
  const own = claims.filter(({ metadata }) => metadata.namespace === claim.namespace && metadata.name === claim.name);
  const [name] = [...podsUsing(pods, claim), ...own].flatMap(
    ({ metadata }) => metadata.labels?.[composeProjectLabel] ?? [],
  );
  return name === undefined ? undefined : { namespace: claim.namespace, name };
}

/**
 * Returns the command that restores the PVC from its last good backup. If no backup is recorded, the command has the
 * placeholder "SOURCE".
 */
export function restoreCommand(volume: Observed<PersistentVolume> | undefined, { namespace, name }: ClaimRef): string {
  const source = (volume && backupStatusOf(volume)?.lastGood?.to) ?? "SOURCE";
  return wherryCommand(["restore", source, "--volume", name, "--in-place"], namespace);
}

export function usesVolume({ metadata, spec }: Observed<Pod>, { claim }: Pick<LocalVolume, "claim">): boolean {
  if (claim === undefined || claim.namespace !== metadata.namespace) return false;
  return spec.volumes?.some(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName === claim.name) === true;
}
