/** Has a server run the app's check commands in a rehearsal's fork, as it does in a drill. */

import { readLines } from "../../../client/rest/watch.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import {
  checkCommandAnnotation,
  type DataCheckRequest,
  type DrillEvent,
  dataCheckPath,
} from "../../../wherry_api/storage/drills.ts";
import { logMaskOf } from "../../apply/workloads/pod_logs.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { templateOf } from "../../model/objects/fields.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { findByKindAndName, isKind } from "../../model/objects/workloads.ts";
import { containerStatuses, currentPodsOf, listWorkloads } from "../../model/releases/pods.ts";

export interface DataCheck {
  readonly fork: string;
  readonly workloads: readonly Manifest[];
  readonly timeoutMs: number;
  /** Their values are masked in the output. */
  readonly variables: Readonly<Record<string, string>>;
}

const hasCommand = (pod: unknown) => fieldOf(pod, "metadata", "annotations", checkCommandAnnotation) !== undefined;

/** A release command's Job may have inherited its service's label. */
export const hasCheckCommand = (workload: Manifest): boolean =>
  !isKind(workload, "Job") && hasCommand(templateOf(workload.object));

/** Returns the first failure. Throws if a check could not be run. */
export async function checkData(context: DeployContext, { fork, workloads, timeoutMs, variables }: DataCheck) {
  for (const { kind, name } of workloads.filter(hasCheckCommand)) {
    const { objects } = await listWorkloads(context.api, fork);
    const workload = findByKindAndName(objects, kind.kind, fork, name);
    const pods = workload === undefined ? [] : currentPodsOf(objects, workload);
    const pod = pods.find((one) => containerStatuses(one).some((status) => status.state?.running));
    // The service is stopped or has completed, or this version has no command.
    if (pod === undefined || !hasCommand(pod)) continue;
    await context.report({ type: "progress", text: `running the check command of ${name}` });
    const { message, lines } = await requestCheck(context, { fork, pod: pod.metadata?.name ?? "", timeoutMs });
    if (message !== undefined) return { message, logLines: lines.map(await logMaskOf(context.api, pod, variables)) };
  }
  return undefined;
}

/**
 * Runs the checks on the running version, and leaves out those that fail there, because they say nothing about the new
 * one. An automatic update is not tried without its checks.
 */
export async function withoutFailingChecks(context: DeployContext, check: DataCheck): Promise<DataCheck> {
  const workloads: Manifest[] = [];
  for (const workload of check.workloads) {
    const failure = await checkData(context, { ...check, workloads: [workload] });
    if (failure === undefined) workloads.push(workload);
    else if (context.unattended) throw new Error(`its running version fails in a copy too: ${failure.message}`);
    else
      await context.report({
        type: "progress",
        text: `not judged, because it fails before the update too: ${failure.message}`,
      });
  }
  return { ...check, workloads };
}

async function requestCheck({ api, unattended, signal }: DeployContext, body: DataCheckRequest) {
  const request = { method: "POST", path: dataCheckPath, body } as const;
  const stream = await (unattended?.forkApi ?? api).stream(request, signal).catch((error: unknown) => {
    throw isNotFound(error)
      ? new Error("the server's release cannot run its check command: run wherry upgrade")
      : error;
  });
  const lines: string[] = [];
  for await (const line of readLines(stream)) {
    const event: DrillEvent | undefined = line === "" ? undefined : JSON.parse(line);
    if (event?.type === "line") lines.push(event.text.trim());
    if (event?.type !== "end") continue;
    if (event.error !== undefined) throw new Error(event.error);
    return { message: event.failure, lines };
  }
  throw new Error("the connection to the server was lost during its check command");
}
