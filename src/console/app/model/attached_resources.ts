/** Lists the volumes, ConfigMaps and Secrets that an app uses. The functions here are pure. */
import type { App } from "./apps.ts";

export interface AttachedResource {
  /**
   * The plural resource name in the core API group. Absent for a volume that is not an API object, such as a hostPath.
   */
  readonly plural?: "persistentvolumeclaims" | "configmaps" | "secrets";
  readonly kind: string;
  readonly name: string;
  /**
   * How the app uses the resource: a mount path, "$NAME" for a variable, "$*" for `envFrom`, or "pull" for an image
   * pull secret.
   */
  readonly uses: readonly string[];
}

const claim = { plural: "persistentvolumeclaims", kind: "PersistentVolumeClaim" } as const;
const configMap = { plural: "configmaps", kind: "ConfigMap" } as const;
const secret = { plural: "secrets", kind: "Secret" } as const;

export function attachedResourcesOf({ template, pods }: Pick<App, "template" | "pods">): AttachedResource[] {
  const resources = new Map<string, AttachedResource>();
  const add = (
    resourceType: Pick<AttachedResource, "plural" | "kind">,
    name: string | undefined,
    uses: readonly string[],
  ) => {
    if (!name) return;
    const key = `${resourceType.kind}/${name}`;
    resources.set(key, { ...resourceType, name, uses: [...new Set([...(resources.get(key)?.uses ?? []), ...uses])] });
  };
  const containers = [...(template.initContainers ?? []), ...template.containers];
  const mounts = containers.flatMap(({ volumeMounts = [] }) => volumeMounts);
  const mountPathsOf = (volume: string) =>
    mounts.filter(({ name }) => name === volume).map(({ mountPath }) => mountPath);
  // A StatefulSet's PVCs appear only in its pods, not in its template.
  for (const { volumes = [] } of [template, ...pods.map(({ spec }) => spec)])
    for (const { name, persistentVolumeClaim } of volumes)
      add(claim, persistentVolumeClaim?.claimName, mountPathsOf(name));
  for (const volume of template.volumes ?? []) {
    const mountPaths = mountPathsOf(volume.name);
    add(configMap, volume.configMap?.name, mountPaths);
    add(secret, volume.secret?.secretName, mountPaths);
    for (const source of volume.projected?.sources ?? []) {
      add(configMap, source.configMap?.name, mountPaths);
      add(secret, source.secret?.name, mountPaths);
    }
    if (volume.ephemeral) for (const { metadata } of pods) add(claim, `${metadata.name}-${volume.name}`, mountPaths);
    add({ kind: "hostPath" }, volume.hostPath?.path, mountPaths);
    add({ kind: "nfs" }, volume.nfs && `${volume.nfs.server}:${volume.nfs.path}`, mountPaths);
    add({ kind: "emptyDir" }, volume.emptyDir && volume.name, mountPaths);
    add({ kind: "csi" }, volume.csi?.driver, mountPaths);
  }
  for (const { env = [], envFrom = [] } of containers) {
    for (const { configMapRef, secretRef, prefix = "" } of envFrom) {
      add(configMap, configMapRef?.name, [`$${prefix}*`]);
      add(secret, secretRef?.name, [`$${prefix}*`]);
    }
    for (const { name, valueFrom } of env) {
      add(configMap, valueFrom?.configMapKeyRef?.name, [`$${name}`]);
      add(secret, valueFrom?.secretKeyRef?.name, [`$${name}`]);
    }
  }
  for (const { name } of template.imagePullSecrets ?? []) add(secret, name, ["pull"]);
  return [...resources.values()];
}
