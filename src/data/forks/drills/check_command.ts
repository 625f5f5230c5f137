/** Runs an app's own check, such as a query for yesterday's orders, in the fork of a drill or a rehearsal. */

import type { Workload } from "../../../cluster/inventory/workloads.ts";
import { abortAfter } from "../../../env/clock.ts";
import { untilAborted } from "../../../lib/abort.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { checkCommandAnnotation } from "../../../wherry_api/storage/drills.ts";
import { parseCommandText, podAnnotations } from "../../volumes/backup/pod_settings.ts";
import type { DrillContext } from "./context.ts";

const maxOutputChars = 2000;

/**
 * Returns why the check failed, or undefined if it passed. The command is read from the `original`, so that a new one
 * needs no new backup.
 */
export async function runCheckCommand(
  { kubelets, clock, signal, print, timeoutMs }: DrillContext,
  original: Workload,
  { pod, node = "", namespace }: Workload,
): Promise<string | undefined> {
  const subject = `the check command of ${original.composeService?.service ?? original.name}`;
  const command = parseCommandText(original.annotations[checkCommandAnnotation]?.trim() ?? "");
  if (command === undefined) return `${subject} is invalid: use a shell command, or a JSON array of strings`;
  const kubelet = kubelets(node);
  if (pod === undefined || kubelet === undefined) return `${subject} cannot run, because its service does not run`;
  const container = original.annotations[podAnnotations.container] ?? pod.spec.containers[0]?.name ?? "";
  const stream = await kubelet.exec({
    pod: { namespace, name: pod.metadata.name, uid: pod.metadata.uid },
    container,
    command,
    stdin: false,
    stdout: true,
    stderr: true,
    tty: false,
  });
  stream.exitCode.catch(() => undefined);
  const timeout = abortAfter(clock, timeoutMs);
  let output = "";
  const run = async () => {
    for await (const { bytes } of stream.output) output = (output + Buffer.from(bytes)).slice(-maxOutputChars);
    return stream.exitCode;
  };
  try {
    const code = await Promise.race([run(), untilAborted(AbortSignal.any([signal, timeout.signal]))]);
    signal.throwIfAborted();
    if (code === 0) return undefined;
    for (const line of output.split("\n").filter(Boolean).slice(-10)) print(`  ${line}`);
    return timeout.signal.aborted
      ? `${subject} did not end within ${humanDuration(timeoutMs)}`
      : `${subject} failed with exit code ${code}`;
  } finally {
    timeout.cancel();
    stream.close();
  }
}
