import type { DeepReadonly } from "../../schema.ts";
import type { PodSpec } from "./spec.ts";

/** The names of the objects that a pod references and needs in order to run. */
export interface PodReferences {
  readonly secrets: ReadonlySet<string>;
  readonly configMaps: ReadonlySet<string>;
  readonly claims: ReadonlySet<string>;
  readonly serviceAccount: string;
  /** The CSI drivers of the pod's inline volumes. */
  readonly drivers: ReadonlySet<string>;
  /** The explicit audiences of the pod's projected service account tokens. */
  readonly audiences: ReadonlySet<string>;
}

/** Collects a pod's references. `podName` is needed to derive the claim names of ephemeral volumes. */
export function podReferences(spec: DeepReadonly<PodSpec>, podName: string): PodReferences {
  const secrets = new Set<string>();
  const configMaps = new Set<string>();
  const claims = new Set<string>();
  const audiences = new Set<string>();
  const drivers = new Set<string>();
  const add = (names: Set<string>, reference: { readonly name?: string | undefined } | undefined) => {
    if (reference?.name) names.add(reference.name);
  };
  for (const secret of spec.imagePullSecrets ?? []) add(secrets, secret);
  const { containers, initContainers = [], ephemeralContainers = [] } = spec;
  for (const { env = [], envFrom = [] } of [...containers, ...initContainers, ...ephemeralContainers]) {
    for (const { valueFrom } of env) {
      add(secrets, valueFrom?.secretKeyRef);
      add(configMaps, valueFrom?.configMapKeyRef);
    }
    for (const { secretRef, configMapRef } of envFrom) {
      add(secrets, secretRef);
      add(configMaps, configMapRef);
    }
  }
  for (const volume of spec.volumes ?? []) {
    add(configMaps, volume.configMap);
    add(secrets, { name: volume.secret?.secretName });
    add(secrets, { name: volume.azureFile?.secretName });
    const { cephfs, csi, flexVolume, iscsi, rbd, scaleIO, storageos } = volume;
    for (const source of [cephfs, flexVolume, iscsi, rbd, scaleIO, storageos]) add(secrets, source?.secretRef);
    add(secrets, csi?.nodePublishSecretRef);
    add(drivers, { name: csi?.driver });
    for (const source of volume.projected?.sources ?? []) {
      add(secrets, source.secret);
      add(configMaps, source.configMap);
      add(audiences, { name: source.serviceAccountToken?.audience });
    }
    add(claims, { name: volume.persistentVolumeClaim?.claimName });
    if (volume.ephemeral) add(claims, { name: `${podName}-${volume.name}` });
  }
  return { secrets, configMaps, claims, serviceAccount: spec.serviceAccountName || "default", drivers, audiences };
}
