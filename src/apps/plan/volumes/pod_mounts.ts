/** Edits the volumes and node placement of a workload that was converted from a Compose service. */

import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import type { Backing } from "../../compose/service/mounts.ts";
import { templateOf } from "../../model/objects/fields.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { hostnameLabel } from "../../model/objects/workloads.ts";
import { withoutTrailingSlash } from "../../model/record/services.ts";

type Fields = Record<string, unknown>;

const objectsAt = (value: unknown, key: string): Fields[] => listAt(value, key).filter(isRecord);

function withEditedPodSpec(manifest: Manifest, edit: (podSpec: Fields) => void): Manifest {
  const object = structuredClone(manifest.object);
  const podSpec = templateOf(object)?.spec;
  if (isRecord(podSpec)) edit(podSpec);
  return { ...manifest, object };
}

/**
 * Returns the manifest with `backing` (a PVC or a host directory) mounted at `path` in the service's container. The
 * entry in the pod's `volumes` keeps its name if possible, because a new name alone would change the pod template and
 * replace the pods.
 */
export function withBacking(manifest: Manifest, service: string, path: string, backing: Backing): Manifest {
  const source =
    backing.type === "hostPath"
      ? { hostPath: { path: backing.path, type: "DirectoryOrCreate" } }
      : { persistentVolumeClaim: { claimName: fieldOf(backing, "name") } };
  return withEditedPodSpec(manifest, (podSpec) => {
    const containers = [...objectsAt(podSpec, "initContainers"), ...objectsAt(podSpec, "containers")];
    const container = containers.find(({ name }) => name === service);
    if (container === undefined) return;
    const containerMounts = objectsAt(container, "volumeMounts");
    const mount = containerMounts.find(({ mountPath }) => withoutTrailingSlash(mountPath) === path) ?? {
      mountPath: path,
    };
    const otherMounts = containers.flatMap((one) => objectsAt(one, "volumeMounts")).filter((one) => one !== mount);
    const isOnlyMountOfVolume = mount.name !== undefined && !otherMounts.some(({ name }) => name === mount.name);
    let volumes = objectsAt(podSpec, "volumes");
    const matchingVolume = volumes.find(({ name: _, ...rest }) => JSON.stringify(rest) === JSON.stringify(source));
    if (isOnlyMountOfVolume && matchingVolume?.name !== mount.name)
      volumes = volumes.flatMap((one) =>
        one.name !== mount.name ? [one] : matchingVolume ? [] : [{ name: one.name, ...source }],
      );
    if (matchingVolume !== undefined) mount.name = matchingVolume.name;
    else if (!isOnlyMountOfVolume) {
      let index = volumes.length;
      while (volumes.some(({ name }) => name === `v${index}`)) index++;
      mount.name = `v${index}`;
      volumes.push({ name: mount.name, ...source });
    }
    podSpec.volumes = volumes;
    container.volumeMounts = containerMounts.includes(mount) ? containerMounts : [...containerMounts, mount];
  });
}

/** Pins the pod to `node`, or unpins it if `node` is undefined. */
export function withPinnedNode(manifest: Manifest, node: string | undefined): Manifest {
  return withEditedPodSpec(manifest, (podSpec) => {
    const { [hostnameLabel]: _, ...rest } = isRecord(podSpec.nodeSelector) ? podSpec.nodeSelector : {};
    if (node === undefined && Object.keys(rest).length === 0) Reflect.deleteProperty(podSpec, "nodeSelector");
    else podSpec.nodeSelector = node === undefined ? rest : { [hostnameLabel]: node, ...rest };
  });
}

/**
 * Sets a Deployment's strategy to Recreate, so that the old pod stops before the new pod starts. A Deployment that
 * already specifies a strategy is left unchanged.
 */
export function withRecreateStrategy(manifest: Manifest): Manifest {
  const { kind, object } = manifest;
  if (kind.kind !== "Deployment" || !isRecord(object.spec) || object.spec.strategy !== undefined) return manifest;
  return { ...manifest, object: { ...object, spec: { ...object.spec, strategy: { type: "Recreate" } } } };
}
