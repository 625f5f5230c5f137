/** Reports the output of a release command while it runs. */

import { readAnyList } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { workloadCommand } from "../../../health/diagnosis/command_text.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { humanDuration } from "../../../lib/duration.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { waitForObject } from "../../model/api/wait.ts";
import { isFinished, isStopped } from "../../model/objects/stopped.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import { awaitOutcome, type Workload, workloadOutcome } from "../workloads/outcome.ts";
import { maskedLog } from "../workloads/pod_logs.ts";
import { stopTimeoutMs } from "../workloads/writers.ts";

/** The server keeps a deploy's events in memory. */
const maxLines = 2000;
const retryMs = 250;
const drainMs = 5000;

/** Returns when the live `job` has ended or cannot start. Its dependents and the trial judge the result. */
export async function followReleaseCommand(context: DeployContext, job: Workload): Promise<void> {
  const { clock } = context;
  const limitMs = Number(podTemplateOf(job.object)?.spec.activeDeadlineSeconds ?? 0) * 1000;
  await context.report({ type: "progress", text: `running the release command, for up to ${humanDuration(limitMs)}` });
  if ((await awaitOutcome(context, () => workloadOutcome(context, job), clock.monotonicMs() + limitMs)) !== "ok")
    return;
  const done = new AbortController();
  const output = reportOutput(context, job, done.signal);
  try {
    const timeoutMs = limitMs + stopTimeoutMs(job.object);
    await waitForObject(context, job, timeoutMs, (live) => !live || isFinished(live) || isStopped(live));
    await Promise.race([output, sleep(clock, drainMs, done.signal)]);
  } finally {
    done.abort();
  }
}

/** Never throws. A stream can end early, so the log is read again until a read has begun after the pod's end. */
async function reportOutput(context: DeployContext, job: Workload, signal: AbortSignal): Promise<void> {
  const { api, clock } = context;
  const { namespace, name } = job;
  const logsCommand = workloadCommand("logs", `job/${name}`, namespace, job.object, "-f");
  const report = (line: string) => context.report({ type: "progress", text: `${name} | ${line}`, isOutput: true });
  const labelSelector = `batch.kubernetes.io/controller-uid=${job.object.metadata?.uid}`;
  let shown = 0;
  for (let round = 1; !signal.aborted; await sleep(clock, retryMs * Math.min(round++, 16), signal))
    try {
      const [pod] = (await readAnyList(api, podKind, namespace, { labelSelector })).items;
      if (pod === undefined) return;
      let read = 0;
      for await (const line of maskedLog(api, pod, { container: name, follow: "true" }, signal)) {
        if (++read <= shown) continue;
        if (++shown > maxLines) return await report(`(for the rest, run: ${logsCommand})`);
        await report(line);
      }
      if (isFinished(pod)) return;
    } catch (error) {
      if (isForbidden(error)) return;
    }
}
