/** Lists the images that the cluster's workloads name, whether they run or not. */
import type { Client } from "../../client/client.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { replicationControllerKind } from "../../kinds/core/replication_controller.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { exactImagesOf, exactNameOf } from "../../wherry_api/deploy/exact_images.ts";
import { normalizedName } from "./reference.ts";

const imagesOf = (spec: DeepReadonly<PodSpec> | undefined): string[] => [
  ...[...(spec?.containers ?? []), ...(spec?.initContainers ?? [])].flatMap(({ image }) => image ?? []),
  ...(spec?.volumes ?? []).flatMap(({ image }) => image?.reference ?? []),
];

/** Returns those of a node's image names, digests and IDs that a workload names. */
export async function imagesNamedByWorkloads(client: Client, images: readonly string[]): Promise<string[]> {
  const named = new Set((await listWorkloadImages(client)).map(normalizedName));
  return images.filter((image) => named.has(normalizedName(image)));
}

/** Leaves out what cannot start again: finished pods and Jobs, and a Deployment's old revisions. */
async function listWorkloadImages(client: Client): Promise<string[]> {
  const workloads = [
    ...(await client.listAll(deploymentKind)).items,
    ...(await client.listAll(statefulSetKind)).items,
    ...(await client.listAll(daemonSetKind)).items,
    ...(await client.listAll(replicationControllerKind)).items,
    ...(await client.listAll(replicaSetKind)).items.filter(
      ({ metadata, spec }) => spec.replicas !== 0 || !metadata.ownerReferences?.length,
    ),
    ...(await client.listAll(jobKind)).items.filter(
      ({ status }) =>
        !status.conditions?.some((one) => (one.type === "Complete" || one.type === "Failed") && one.status === "True"),
    ),
  ];
  const cronJobs = (await client.listAll(cronJobKind)).items;
  const pods = (await client.listAll(podKind)).items.filter(
    ({ status }) => status.phase !== "Succeeded" && status.phase !== "Failed",
  );
  const specs = [
    ...workloads.map(({ spec }) => spec.template?.spec),
    ...cronJobs.map(({ spec }) => spec.jobTemplate.spec?.template.spec),
    ...pods.map(({ spec }) => spec),
  ];
  const exactImages = [...workloads, ...cronJobs, ...pods].flatMap(exactImagesOf);
  return [...new Set([...specs.flatMap(imagesOf), ...exactImages.map(exactNameOf)])];
}
