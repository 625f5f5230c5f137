/**
 * Backs up data that is streamed to restic: local images, and "dumps" (the output of a pod's dump command, such as
 * pg_dump).
 */

import { workloadOfPod } from "../../../cluster/inventory/workloads.ts";
import { abortAfter, type Clock } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { itemKeyOf, type SnapshotLabel, tagsOf } from "../repository/tags.ts";
import { discardSnapshots, type JobContext, type NodeBackupContext } from "./node_run.ts";
import type { DumpJob, ImageJob, JobResult } from "./operations.ts";
import { type CommandDependencies, commandOutput } from "./pod_commands.ts";
import { canRunDumpCommand, namespacedPodName, parsePodSettings } from "./pod_settings.ts";

export interface StreamDependencies extends CommandDependencies {
  readonly nodeName: string;
  readonly clock: Clock;
  readonly runtime: Pick<ContainerRuntime, "list" | "exec" | "imageStatus" | "saveImage">;
  readonly pods: () => readonly Observed<Pod>[];
}

const defaultDumpLimitBytes = 1024 ** 4;
/**
 * How much of a dump is buffered before restic starts. Starting restic only after some output has arrived matters
 * because a node runs a limited number of restic processes. A dump command that hangs at the start would otherwise tie
 * up one of those processes and block other jobs.
 */
const headBytes = 1024 * 1024;

const imageLimitMs = 6 * 3_600_000;

/** Returns an earlier backup's snapshot if that has the same content. */
export async function saveImage(
  { nodeName: node, runtime, clock }: StreamDependencies,
  run: NodeBackupContext,
  job: ImageJob,
): Promise<JobResult> {
  const { item, image, imageId, details } = job;
  const label = { kind: "image", backup: run.backup, node, item, image, imageId, ...details } as const;
  const earlier = details && run.parentSnapshots.get(itemKeyOf(label));
  if (earlier !== undefined)
    return { item, saved: { snapshotId: earlier.id, bytes: job.lastBytes ?? 0, addedBytes: 0 } };
  const timeout = abortAfter(clock, imageLimitMs);
  try {
    const isTagged =
      details === undefined ||
      (details.tag !== "none" && !image.includes("@") && (await runtime.imageStatus(image))?.id === imageId);
    const name = isTagged ? image : details.exact;
    if (name === undefined) return { item, problem: "its tag has moved during the backup: back up again" };
    return await saveStream(
      run,
      job,
      label,
      await runtime.saveImage(name, AbortSignal.any([run.signal, timeout.signal])),
    );
  } catch (error) {
    return { item, problem: describeError(error) };
  } finally {
    timeout.cancel();
  }
}

export interface DumpOptions {
  readonly limitBytes: number | undefined;
  /**
   * The names of the pods that are already assigned to a dump job. `saveDump` adds the pod that it uses to this set.
   */
  readonly assignedPods: Set<string>;
}

export async function saveDump(dependencies: StreamDependencies, run: JobContext, job: DumpJob, options: DumpOptions) {
  // `resticSlot` is a lock that limits the node's restic processes. `budget` limits the total run time of the pods'
  // commands.
  const { resticSlot, budget, backup } = run;
  const { item } = job;
  const stop = childAbortController(run.signal);
  try {
    await resticSlot.acquire();
    const pod = parsePodSettings(findPod(dependencies.pods(), job, options.assignedPods));
    const rawOutput = commandOutput(dependencies, pod, "dump", budget, stop.signal);
    const output = withSizeLimit(rawOutput, pod.name, options.limitBytes ?? defaultDumpLimitBytes);
    const head = await resticSlot.releaseIfSlow(readHead(output));
    if (head.length === 0)
      throw new BackupError(
        `the dump command of pod ${pod.name} printed nothing: make it write the dump to standard output, and check every command of a pipeline`,
      );
    // Acquire `resticSlot` again, because `releaseIfSlow` releases it if the command is slow. This wait does not count
    // against the time budget.
    await budget.waitWithoutCharging(resticSlot.acquire());
    const content = (async function* () {
      yield head;
      yield* output;
    })();
    const label = { kind: "dump", backup, node: dependencies.nodeName, item, pod: pod.name } as const;
    return await resticSlot.waitForDump(saveStream(run, job, label, content));
  } catch (error) {
    return { item, problem: describeError(error) };
  } finally {
    stop.abort();
  }
}

/**
 * Returns the job's pod or, if that pod is gone, another pod of the same workload. Pods can be replaced before a dump
 * starts, because the volumes are saved first, which can take hours.
 */
function findPod(pods: readonly Observed<Pod>[], job: DumpJob, assignedPods: Set<string>): Observed<Pod> {
  const candidates = pods.filter((pod) => pod.metadata.namespace === job.namespace && canRunDumpCommand(pod));
  const found =
    candidates.find((pod) => namespacedPodName(pod) === job.pod) ??
    candidates.find((pod) => workloadOfPod(pod).name === job.workload && !assignedPods.has(namespacedPodName(pod)));
  if (found === undefined) throw new BackupError("its pod is no longer running: back up again when it is");
  assignedPods.add(namespacedPodName(found));
  return found;
}

async function* withSizeLimit(output: AsyncIterable<Uint8Array>, pod: string, limitBytes: number) {
  let bytes = 0;
  for await (const chunk of output) {
    bytes += chunk.length;
    if (bytes > limitBytes)
      throw new BackupError(
        `the dump command of pod ${pod} printed more than ${formatBytes(limitBytes)}: have an administrator raise --dump-limit`,
      );
    yield chunk;
  }
}

async function readHead(output: AsyncIterator<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for (let bytes = 0; bytes < headBytes;) {
    const { done, value } = await output.next();
    if (done === true) break;
    chunks.push(value.slice());
    bytes += value.length;
  }
  return Buffer.concat(chunks);
}

async function saveStream(
  run: NodeBackupContext,
  { item, title: subject }: DumpJob | ImageJob,
  label: Extract<SnapshotLabel, { kind: "dump" | "image" }>,
  content: AsyncIterable<Uint8Array>,
): Promise<JobResult> {
  const summary = await run.repository
    .backUpStream(label.kind === "dump" ? "dump" : "image.tar", content, {
      tags: tagsOf(label),
      onProgress: ({ doneBytes, elapsedSeconds }) => run.report({ subject, doneBytes, elapsedSeconds }),
    })
    .catch(run.rethrow);
  const { snapshotId, totalBytes: bytes, addedBytes, readError } = summary;
  if (readError === undefined) return { item, saved: { snapshotId, bytes, addedBytes } };
  await discardSnapshots(run, [snapshotId]);
  throw new BackupError(`restic could not read all of it: back up again (${readError})`);
}
