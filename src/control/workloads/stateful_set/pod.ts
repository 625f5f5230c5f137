import type { Pod } from "../../../kinds/core/pod.ts";
import { podFromTemplate } from "../../pod_control.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { type Revision, revisionHashLabel, templateOf } from "../revisions.ts";
import { claimName, type ObservedStatefulSet } from "./claims.ts";

/** The stable identity of a StatefulSet's pod: its name, ordinal, hostname and claims. */

const podNameLabel = "statefulset.kubernetes.io/pod-name";
const podIndexLabel = "apps.kubernetes.io/pod-index";

/**
 * The ordinal in the pod's name. Undefined unless the name has the form "SETNAME-ORDINAL". Labels are not considered.
 */
export function ordinalOf(set: ObservedStatefulSet, { metadata }: ObservedPod): number | undefined {
  const [, setName, digits] = /^(.*)-(\d+)$/.exec(metadata.name) ?? [];
  if (setName !== set.metadata.name || digits === undefined) return undefined;
  const ordinal = Number(digits);
  return ordinal < 2 ** 31 ? ordinal : undefined;
}

function identityLabels(name: string, ordinal: number): Record<string, string> {
  return { [podNameLabel]: name, [podIndexLabel]: String(ordinal) };
}

/** The identity labels that the pod lacks, for example after adoption. Undefined if it has them. */
export function missingIdentityLabels(set: ObservedStatefulSet, pod: ObservedPod): Record<string, string> | undefined {
  const ordinal = ordinalOf(set, pod);
  if (ordinal === undefined || pod.metadata.labels?.[podNameLabel] === pod.metadata.name) return undefined;
  return identityLabels(pod.metadata.name, ordinal);
}

export function statefulSetPod(set: ObservedStatefulSet, ordinal: number, revision: Revision): Pod {
  const name = `${set.metadata.name}-${ordinal}`;
  const pod = podFromTemplate(set, templateOf(revision));
  const claimVolumes = (set.spec.volumeClaimTemplates ?? []).map((template) => ({
    name: template.metadata?.name ?? "",
    persistentVolumeClaim: { claimName: claimName(set, template, ordinal) },
  }));
  const claimVolumeNames = new Set(claimVolumes.map((volume) => volume.name));
  const volumes = [
    ...claimVolumes,
    ...(pod.spec?.volumes ?? []).filter((volume) => !claimVolumeNames.has(volume.name)),
  ];
  return {
    metadata: {
      ...pod.metadata,
      name,
      labels: {
        ...pod.metadata?.labels,
        ...identityLabels(name, ordinal),
        [revisionHashLabel]: revision.metadata.name,
      },
    },
    spec: {
      containers: [],
      ...pod.spec,
      hostname: name,
      ...(set.spec.serviceName ? { subdomain: set.spec.serviceName } : {}),
      ...(volumes.length > 0 ? { volumes } : {}),
    },
  };
}
