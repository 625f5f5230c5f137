/** Makes sure that a failover cannot undo what an upgrade's Job has written. */
import { authorize } from "../../api/authorization.ts";
import { waitForReplacedVolumesOnStandbys } from "../../data/volumes/replication/wait_for_round.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Caller } from "../api/caller_routes.ts";
import type { DatabaseRouteOptions } from "./open_database.ts";

/** Resolves once the standbys have acknowledged a round of the pod's volumes. A deploy may not ask the nodes itself. */
export async function replicatePod(
  { core, client, nodeRpc, env: { clock } }: DatabaseRouteOptions,
  { identity }: Caller,
  { namespace, pod: name }: { readonly namespace: string; readonly pod: string },
): Promise<void> {
  authorize(core.authorizer, { identity, namespace, verb: "update", group: "apps", resource: "deployments" });
  const { spec } = await client.get(podKind, { namespace, name });
  const { items: claims } = await client.list(persistentVolumeClaimKind, { namespace });
  const volumes = claims
    .filter(({ metadata }) => spec.volumes?.some((one) => one.persistentVolumeClaim?.claimName === metadata.name))
    .map((claim) => ({ volumeName: claim.spec.volumeName ?? "", holder: spec.nodeName }));
  const [problem] = await waitForReplacedVolumesOnStandbys({ client, nodeRpc, clock }, "upgrade", volumes);
  if (problem !== undefined) throw new StatusError(409, "Conflict", problem);
}
