/** What `apply` needs to know about the volumes that nodes keep for images' VOLUME paths (node/image_volumes). */

import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../client/rest/object.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { composeProjectLabel, imageVolumeKey, imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { isRecord } from "../../lib/record.ts";
import type { DeployContext } from "../context.ts";
import { type Manifest, podSpecOf } from "../manifest.ts";

const lastApplied = "kubectl.kubernetes.io/last-applied-configuration";

/** Whether `claim` is an image volume of one of the services, at a path where the service mounts nothing else. */
export function isUsedImageVolume(claim: AnyObject, manifests: readonly Manifest[]): boolean {
  const record = imageVolumeOf(claim);
  if (record === undefined) return false;
  return manifests.some(({ name, object }) => {
    const { containers = [], initContainers = [] } = (name === record.service && podSpecOf(object)) || {};
    const [, service = record.service, path] = /^(?:([^/:]+):)?(.*)$/.exec(record.path) ?? [];
    const container = [...initContainers, ...containers].find((one) => one.name === service);
    return (
      container !== undefined &&
      !container.volumeMounts?.some(({ mountPath }) => mountPath.replace(/\/+$/, "") === path)
    );
  });
}

/**
 * A service with image volumes must not get a rolling update: the new pod would start with empty ones. Applying leaves
 * the strategy that the node has set, unless the file set it before, for a volume that it no longer has.
 */
export async function withStrategyKept(context: DeployContext, manifest: Manifest): Promise<Manifest> {
  const { kind, namespace, name, object } = manifest;
  if (kind !== deploymentKind || !isRecord(object.spec) || object.spec.strategy !== undefined) return manifest;
  const { api } = context;
  const present = await findObject(api, resourcePath(kind, namespace, name));
  if (present === undefined || present.metadata?.annotations?.[lastApplied]?.includes('"strategy":') === false)
    return manifest;
  const labelSelector = `${imageVolumeKey},${composeProjectLabel}=${object.metadata?.labels?.[composeProjectLabel]}`;
  const { items } = await readAnyList(api, persistentVolumeClaimKind, namespace, { labelSelector });
  if (!items.some((claim) => isUsedImageVolume(claim, [manifest]))) return manifest;
  return { ...manifest, object: { ...object, spec: { ...object.spec, strategy: { type: "Recreate" } } } };
}
