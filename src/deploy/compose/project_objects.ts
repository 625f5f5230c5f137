import type { RestClient } from "../../client/rest/api_connection.ts";
import { type AnyObject, readAnyList } from "../../client/rest/object.ts";
import { environmentLabel, projectLabel } from "../../compose/context.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import type { Manifest, Target } from "../manifest.ts";
import { isUsedImageVolume } from "./image_volumes.ts";

/** A project, and the objects that its files define. */
export interface ProjectManifests {
  readonly namespace: string;
  /** The value of the project's label. */
  readonly project: string;
  readonly manifests: readonly Manifest[];
}

/** The kinds that a project creates, in deletion order. */
const projectKinds: readonly AnyKind[] = [
  deploymentKind,
  daemonSetKind,
  jobKind,
  ingressKind,
  serviceKind,
  networkPolicyKind,
  configMapKind,
  secretKind,
  persistentVolumeClaimKind,
];

/** The objects in the namespace that any version of the project's files created. */
export async function projectObjects(
  api: RestClient,
  namespace: string,
  project: string,
  isWanted = (_: AnyObject) => true,
): Promise<Target[]> {
  const found = await Promise.all(
    projectKinds.map(async (kind) => {
      const { items } = await readAnyList(api, kind, namespace, { labelSelector: `${projectLabel}=${project}` });
      return items.filter(isWanted).map(({ metadata }) => ({ kind, namespace, name: metadata?.name ?? "" }));
    }),
  );
  return found.flat();
}

/** The objects that were removed from the files but still exist. They are never deleted, because they may hold data. */
export async function orphansOf(
  api: RestClient,
  { namespace, project, manifests }: ProjectManifests,
): Promise<Target[]> {
  const isListed = (object: AnyObject) =>
    !isUsedImageVolume(object, manifests) && object.metadata?.labels?.[environmentLabel] === undefined;
  return (await projectObjects(api, namespace, project, isListed)).filter(
    ({ kind, name }) => !manifests.some((one) => one.kind === kind && one.name === name),
  );
}
