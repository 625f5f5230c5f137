/** Waits for the verdict on a fork, and tells a bad backup from a lack of room or of the outside world. */

import { podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Drill } from "../../../wherry_api/storage/drills.ts";
import type { LiveWorkload } from "../../deploy/readiness/workloads.ts";
import type { Baseline } from "../../deploy/releases/release.ts";
import { judgeCopy, readCopy } from "../../deploy/trial/copy.ts";
import { lastLogLines } from "../../deploy/trial/last_log_lines.ts";
import { failureText, includesRef } from "../../deploy/trial/rules.ts";
import { type Workload, workloadOfPod } from "../../inventory/workloads.ts";
import type { DrillContext } from "./context.ts";

export type Outcome = Pick<Drill, "result" | "reason">;

export interface Verdict extends Outcome {
  /** The workloads that did not start, by their names in the inventory. */
  readonly notStarted?: readonly string[];
}

/** `domains` says how the original responds now, which counts if the backup has no baseline. */
export async function waitForVerdict(
  context: DrillContext,
  fork: string,
  originals: readonly Workload[],
  domains: Baseline["domains"],
): Promise<Verdict> {
  const { api, clock, signal, print } = context;
  const copy = await readCopy(api, fork, domains);
  const loopContext = { api, clock, signal, report: () => undefined };
  const { own, workloads, isIdle, lostNode } = await judgeCopy(loopContext, { ...copy, timeoutMs: context.timeoutMs });
  if (isIdle)
    return { result: "skipped", reason: "its data was restored, but none of its services runs in the backup" };
  if (lostNode !== undefined) return { result: "skipped", reason: failureText(lostNode) };
  if (own.length === 0) return { result: "passed" };
  const failures: Failure[] = [];
  const notStarted: string[] = [];
  for (const workload of workloads) {
    const issue = own.find(({ object }) => includesRef([object], workload.ref));
    if (issue === undefined) continue;
    notStarted.push(...(workload.currentPods ?? []).map((pod) => workloadOfPod(pod).name));
    const log = await lastLogLines(loopContext, workload.ref, {});
    for (const line of log) print(`  ${workload.ref.name} | ${line}`);
    const outside = await outsideNeedOf(context, workload, originals);
    failures.push({
      name: workload.ref.name,
      message: issue.message,
      log,
      outside,
      lacksRoom: lacksRoom(workload),
    });
  }
  if (failures.length === 0) return { result: "skipped", reason: `the fork is not served: ${own[0]?.message}` };
  const services = copy.objects.map(({ name }) => name);
  return { ...outcomeOfFailures(failures, services), notStarted };
}

async function outsideNeedOf(
  context: DrillContext,
  { ref, currentPods = [] }: LiveWorkload,
  originals: readonly Workload[],
) {
  const { client, clock } = context;
  const scope = { namespace: ref.namespace ?? "" };
  // The fork's own addresses are denied for a moment when they are new.
  const own = [
    ...(await client.list(podKind, scope)).items.map(({ status }) => status.podIP),
    ...(await client.list(serviceKind, scope)).items.map(({ spec }) => spec.clusterIP),
  ];
  for (const { metadata, spec, status } of currentPods) {
    // An earlier pod may have had the same address.
    const ageMs = clock.now() - Date.parse(metadata.creationTimestamp);
    const refused = status.podIP === undefined ? [] : await context.refusedTo(spec.nodeName ?? "", status.podIP, ageMs);
    const outside = refused.filter((destination) => !own.includes(destination.split(":")[0]));
    if (outside.length > 0) return `it tried to reach ${outside.slice(0, 3).join(", ")}`;
  }
  const names = currentPods.map((pod) => workloadOfPod(pod).name);
  const hostPath = originals
    .filter(({ name }) => names.includes(name))
    .flatMap(({ spec }) => spec.volumes?.map((volume) => volume.hostPath?.path ?? "") ?? [])
    .find((path) => /\.sock$|^\/dev\//.test(path));
  return hostPath && `it uses ${hostPath} of the host`;
}

const lacksRoom = ({ health }: LiveWorkload) =>
  health?.pods.some(
    ({ status }) =>
      /low on resource/.test(status.message ?? "") ||
      status.conditions?.some(({ message = "" }) => /Insufficient|Too many pods/.test(message)),
  ) === true;

export interface Failure {
  readonly name: string;
  readonly message: string;
  readonly log: readonly string[];
  /** What the isolation has kept from the workload, if that is known. */
  readonly outside?: string | undefined;
  readonly lacksRoom?: boolean;
}

const lookupErrorPattern =
  /ENOTFOUND|EAI_AGAIN|getaddrinfo|bad address|no such host|name resolution|Name or service not known|could not (resolve|translate) host|UnknownHostException|host not found/i;

/**
 * The outside world gets the blame only if every failing service has missed it. A broken database has not, although
 * the app in front of it may have looked for updates. `services` are the names of the fork's own workloads.
 */
export function outcomeOfFailures(failures: readonly Failure[], services: readonly string[]): Outcome {
  const crowded = failures.find((one) => one.lacksRoom);
  if (crowded) return { result: "skipped", reason: `there is no room for ${crowded.name}: ${crowded.message}` };
  const isOutsideLookup = (line: string) =>
    lookupErrorPattern.test(line) && !line.split(/[^\w.-]+/).some((word) => services.includes(word));
  const needOf = ({ outside, log }: Failure) =>
    outside ?? (log.some(isOutsideLookup) ? "it cannot look up a name outside the fork" : undefined);
  const broken = failures.filter((one) => needOf(one) === undefined);
  const textOf = (one: Failure) => `${one.name} does not start: ${(broken.length === 0 && needOf(one)) || one.message}`;
  return broken.length > 0
    ? { result: "failed", reason: broken.map(textOf).join("; ") }
    : { result: "needs-outside", reason: failures.map(textOf).join("; ") };
}
