/**
 * Supports the "backup" RPC of earlier Wherry releases, which is needed while a cluster is being upgraded.
 * - A legacy request lists only volumes and images. The node decides which volumes to capture together, and runs the
 *   database dump commands of all its pods.
 * - A current request has one job for each item to back up. An item is a volume, a host path, a dump or an image.
 */
import { z } from "zod";
import type { NodeRpcClient, Operation } from "../../../cluster/rpc/operation.ts";
import { describeError } from "../../../env/log.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { Repository } from "../repository/repository.ts";
import { Consistency, snapshotsOfBackup } from "../repository/tags.ts";
import { listSnapshots } from "../restore/operations.ts";
import { canWriteToJobStorage } from "./job_pods.ts";
import {
  type JobResult,
  type Jobs,
  LocalImage,
  type SaveRequest,
  type SaveResult,
  TransferReport,
  VolumeJob,
} from "./operations.ts";
import { canRunDumpCommand, namespacedPodName } from "./pod_settings.ts";

const LegacyRequest = z.object({
  repository: Repository,
  backup: z.string(),
  volumes: z.array(VolumeJob.omit({ kind: true, item: true, title: true })),
  images: z.array(LocalImage),
});
export type LegacyRequest = z.infer<typeof LegacyRequest>;

const LegacyResult = z.object({
  /** What this result describes. The kind "command" means a pod's post-backup command. */
  kind: z.enum(["volume", "dump", "image", "command", "node"]),
  /** The PersistentVolume's name, the pod's "NAMESPACE/NAME" or the image's tag. */
  name: z.string(),
  claim: z.string().optional(),
  saved: z.object({ bytes: z.number(), addedBytes: z.number(), consistency: Consistency.optional() }).optional(),
  problem: z.string().optional(),
  // How long the volume's pods were paused.
  frozenMs: z.number().optional(),
});
export type LegacyResult = z.infer<typeof LegacyResult>;

const LegacyProgress = z.union([z.object({ finished: LegacyResult }), TransferReport]);
export type LegacyProgress = z.infer<typeof LegacyProgress>;

export const legacyBackupOperation: Operation<LegacyRequest, LegacyResult[], LegacyProgress> = {
  name: "backup",
  allowed: "admins",
  request: LegacyRequest,
  result: z.array(LegacyResult),
  progress: LegacyProgress,
};

const volumeJobsOf = ({ groups }: Jobs) =>
  groups.flatMap(({ members }) => members.filter((job) => job.kind === "volume"));

/** Maps each job's item ID to the kind and name that an earlier release uses for it. */
export function legacyNamesByItem(jobs: Jobs): Map<string, Pick<LegacyResult, "kind" | "name" | "claim">> {
  return new Map<string, Pick<LegacyResult, "kind" | "name" | "claim">>([
    ...volumeJobsOf(jobs).map(({ item, volume, claim }) => [item, { kind: "volume", name: volume, claim }] as const),
    ...jobs.dumps.map(({ item, pod }) => [item, { kind: "dump", name: pod }] as const),
    ...jobs.images.map(({ item, image }) => [item, { kind: "image", name: image }] as const),
  ]);
}

/**
 * Converts a request from an earlier release into backup jobs. The request has no item IDs, so they are derived from
 * the names of the volumes, pods and images.
 */
export function jobsOfLegacyRequest({ volumes, images }: LegacyRequest, pods: readonly Observed<Pod>[]): Jobs {
  let groups = volumes.map((job): VolumeJob[] => [
    { ...job, kind: "volume", item: `volume/${job.volume}`, title: `volume ${job.claim ?? job.volume}` },
  ]);
  // Each volume starts in a separate group. If a pod writes to volumes in several groups, merge those groups, so that
  // the volumes are captured together.
  for (const pod of pods.filter(({ status }) => status.phase !== "Succeeded" && status.phase !== "Failed")) {
    const podGroups = groups.filter((group) => group.some((job) => canWriteToJobStorage(pod, job)));
    if (podGroups.length > 1) groups = [...groups.filter((group) => !podGroups.includes(group)), podGroups.flat()];
  }
  return {
    groups: groups.map((members) => ({ id: "", namespace: members[0]?.claim?.split("/")[0] ?? "", members })),
    dumps: pods.filter(canRunDumpCommand).map((dumpPod) => {
      const pod = namespacedPodName(dumpPod);
      const { namespace = "" } = dumpPod.metadata;
      return { item: `dump/${pod}`, title: `dump of pod ${pod}`, namespace, pod, workload: "" };
    }),
    images: images.map((job) => ({ ...job, item: `image/${job.image}`, title: `image ${job.image}` })),
  };
}

/** Runs the jobs on a node that runs an earlier Wherry release, and returns a result for every job. */
export async function saveOnLegacyNode(
  nodeRpc: NodeRpcClient,
  node: string,
  request: SaveRequest,
  { signal, onProgress }: { readonly signal: AbortSignal; readonly onProgress: (progress: TransferReport) => void },
): Promise<SaveResult> {
  const { repository, backup, groups, images } = request;
  const partialResults: LegacyResult[] = [];
  let fallbackProblem = `node ${node} did not save it: back up again`;
  const recordFailure = (error: unknown) => {
    signal.throwIfAborted();
    fallbackProblem = describeError(error);
  };
  const legacyRequest = { repository, backup, volumes: volumeJobsOf(request), images };
  const handleProgress = (progress: LegacyProgress) =>
    "finished" in progress ? void partialResults.push(progress.finished) : onProgress(progress);
  const nodeResults =
    (await nodeRpc
      .call(node, legacyBackupOperation, legacyRequest, { signal, onProgress: handleProgress })
      .catch(recordFailure)) ?? partialResults;
  // An earlier release does not return snapshot IDs, so look them up in the repository.
  const listedSnapshots = nodeResults.some(({ saved }) => saved !== undefined)
    ? await nodeRpc.call(node, listSnapshots, { repository }, { signal }).catch(recordFailure)
    : [];
  const snapshots = snapshotsOfBackup(listedSnapshots ?? [], backup).filter(({ label }) => label.node === node);
  const results = [...legacyNamesByItem(request)].map(([item, { kind, name }]): JobResult => {
    const { saved, problem, frozenMs } =
      nodeResults.find((result) => result.kind === kind && result.name === name) ?? {};
    const snapshotId = snapshots.find(({ label, tags }) => {
      return label.kind === kind && tags.includes(`${kind === "dump" ? "pod" : kind}=${name}`);
    })?.id;
    if (saved === undefined || snapshotId === undefined) return { item, problem: problem ?? fallbackProblem };
    if (kind === "dump" && saved.bytes === 0) return { item, problem: "its dump command printed nothing" };
    return { item, saved: { ...saved, snapshotId }, problem, frozenMs };
  });
  const problem = `node ${node} runs an earlier release, which cannot save bind mounts or host paths: upgrade it`;
  const pathJobs = groups.flatMap(({ members }) => members.filter(({ kind }) => kind === "path"));
  return {
    results: [...results, ...pathJobs.map(({ item }) => ({ item, problem }))],
    problems: nodeResults.flatMap((result) => (result.kind === "command" ? (result.problem ?? []) : [])),
    superseded: [],
  };
}
